package format

import (
	"math/bits"
	"reflect"
	"slices"
)

// A gap is a field that one record leaves zero for want of a value, where a mapper cannot see that.

// maskFields is how many fields of a struct have a jsonField.bit.
const maskFields = 64

type gap struct {
	use   *structUse
	field *jsonField
}

func (d *Decoder) addGap(use *structUse, f *jsonField) {
	if !use.gaps[f.number] {
		use.gaps[f.number] = true
		use.watched &^= f.bit
		d.newGaps = append(d.newGaps, gap{use, f})
	}
}

// beginWide makes room in wideFilled for an object. It returns the index that its field 0 has there.
func (d *Decoder) beginWide(s *jsonStruct) int {
	base := len(d.wideFilled)
	d.wideFilled = slices.Grow(d.wideFilled, len(s.all))[:base+len(s.all)]
	clear(d.wideFilled[base:])
	return base
}

// endWide adds the gaps among an object's fields that have no bit.
func (d *Decoder) endWide(use *structUse, base int) {
	for _, f := range use.of.all[maskFields:] {
		if f.required && !d.wideFilled[base+f.number] {
			d.addGap(use, f)
		}
	}
	d.wideFilled = d.wideFilled[:base]
}

// addGaps adds the fields with the given bits.
func (d *Decoder) addGaps(use *structUse, mask uint64) {
	for ; mask != 0; mask &= mask - 1 {
		d.addGap(use, use.of.all[bits.TrailingZeros64(mask)])
	}
}

// BeginRecord keeps the gaps so far, whatever becomes of the next record.
func (d *Decoder) BeginRecord() {
	d.newGaps = d.newGaps[:0]
	d.NullCell = false
	d.added = additions{}
}

// additions is what the current record has added to a Decoder besides gaps. It has the size of one
// word, because every record clears it.
type additions struct {
	zeros     int32 // to CellsReadAsZero
	structs   int16
	unmatched bool
}

// RejectRecord takes back the gaps since BeginRecord, because a bad record reaches no mapper.
func (d *Decoder) RejectRecord() {
	for _, g := range d.newGaps {
		g.use.gaps[g.field.number] = false
		g.use.watched |= g.field.bit & g.use.of.required
	}
}

// Retract takes back all that the current record has noted, so that a strict job does not fail for
// a record that its mapper has rejected. It may be called once for a record.
func (d *Decoder) Retract() {
	d.RejectRecord()
	d.CellsReadAsZero -= int64(d.added.zeros)
	if d.added.unmatched {
		d.RecordsUnmatched--
	}
	// Otherwise a type that only this record has used would have unfilled fields.
	d.structs = d.structs[:len(d.structs)-int(d.added.structs)]
}

// FindGaps adds the gaps of a document that another decoder reads into a t. It reports whether the
// document, or an element outside of any struct, is a null that passes for a value.
func (d *Decoder) FindGaps(doc []byte, t reflect.Type) (hasNull bool) {
	before := d.nullElements
	_ = d.document(doc, jsonOf(t), reflect.New(t).UnsafePointer()) // the other decoder decides what is valid
	isNull := at(doc, skipSpace(doc, 0)) == 'n'
	return d.nullElements != before || (isNull && NeedsValue(t))
}
