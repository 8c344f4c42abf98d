package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// Format versions of records. A record is encoded by hand: a version byte, then varints and byte
// strings in a fixed order. Protobuf would cost 0.6-1 µs and 4-20 allocations per record, ten times
// as much, several times per task on every replica (docs/decisions/record-encoding.md). The
// price is that a field can be added only at the end, and written only from a new cluster version
// on. Golden bytes in each package's testdata pin the encoding.
const (
	RecordVersion      = 2 // see docs/formats.md
	RecordVersionState = 3 // the machine's own record from cluster version 2 on; it adds the cluster version
	RecordVersionPause = 4 // that record from a restore until a day after the cluster has resumed; it adds meta.Restore
)

// Encoder builds a record by appending fields to it.
type Encoder []byte

// EncodeCount encodes a record that consists of one number.
func EncodeCount(n uint64) []byte {
	e := NewEncoder(11)
	e.Uint(n)
	return e
}

// DecodeCount is the inverse of EncodeCount. The argument what names the record in errors.
func DecodeCount(what string, b []byte) uint64 {
	d := NewDecoder(what, b)
	n := d.Uint()
	d.End()
	return n
}

// NewEncoder starts a record with the version byte. The size is a capacity hint.
func NewEncoder(size int) Encoder { return append(make(Encoder, 0, size), RecordVersion) }

// Uint appends an unsigned varint.
func (e *Encoder) Uint(v uint64) { *e = binary.AppendUvarint(*e, v) }

// Int appends a signed varint.
func (e *Encoder) Int(v int64) { *e = binary.AppendVarint(*e, v) }

// Byte appends one byte.
func (e *Encoder) Byte(v byte) { *e = append(*e, v) }

// Raw appends b without a length prefix.
func (e *Encoder) Raw(b []byte) { *e = append(*e, b...) }

// Bytes appends b with a length prefix.
func (e *Encoder) Bytes(b []byte) { e.Uint(uint64(len(b))); e.Raw(b) }

// Str appends s with a length prefix.
func (e *Encoder) Str(s string) { e.Uint(uint64(len(s))); *e = append(*e, s...) }

// Fence appends a fencing token.
func (e *Encoder) Fence(f Fence) { e.Uint(f.Index); e.Uint(uint64(f.Pos)) }

// Bool appends one byte, 0 or 1.
func (e *Encoder) Bool(v bool) {
	if v {
		e.Byte(1)
	} else {
		e.Byte(0)
	}
}

// Uints appends a count and that many unsigned varints.
func (e *Encoder) Uints(v []uint64) {
	e.Uint(uint64(len(v)))
	for _, x := range v {
		e.Uint(x)
	}
}

// Strs appends a count and that many strings.
func (e *Encoder) Strs(v []string) {
	e.Uint(uint64(len(v)))
	for _, s := range v {
		e.Str(s)
	}
}

// List appends a count and that many byte strings.
func (e *Encoder) List(v [][]byte) {
	e.Uint(uint64(len(v)))
	for _, b := range v {
		e.Bytes(b)
	}
}

// Decoder reads the fields that an Encoder wrote. Errors are sticky: a failed read sets Bad, and
// End reports it. Rest is the unread input, and What names the record in errors.
type Decoder struct {
	Rest []byte
	What string
	Bad  bool
}

// NewDecoder checks the version byte of b and returns a decoder for the fields that follow.
func NewDecoder(what string, b []byte) *Decoder {
	d := &Decoder{Rest: b, What: what}
	if d.Byte() != RecordVersion {
		d.Bad = true
	}
	return d
}

// Uint reads an unsigned varint.
func (d *Decoder) Uint() uint64 {
	v, n := binary.Uvarint(d.Rest)
	if n <= 0 {
		d.Bad = true
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Int reads a signed varint.
func (d *Decoder) Int() int64 {
	v, n := binary.Varint(d.Rest)
	if n <= 0 {
		d.Bad = true
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if b := d.Raw(1); b != nil {
		return b[0]
	}
	return 0
}

// Bool reads one byte and reports whether it is nonzero.
func (d *Decoder) Bool() bool { return d.Byte() != 0 }

// Raw reads n bytes. The result aliases the input.
func (d *Decoder) Raw(n int) []byte {
	if n < 0 || n > len(d.Rest) {
		d.Bad = true
		d.Rest = nil
		return nil
	}
	b := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return b
}

// Bytes reads a length-prefixed byte string. The result aliases the input.
func (d *Decoder) Bytes() []byte {
	n := d.Uint()
	if n > uint64(len(d.Rest)) {
		d.Bad = true
		return nil
	}
	return d.Raw(int(n))
}

// Some is like Bytes, but returns nil for an empty string.
func (d *Decoder) Some() []byte {
	if b := d.Bytes(); len(b) > 0 {
		return b
	}
	return nil
}

// Str reads a length-prefixed string.
func (d *Decoder) Str() string { return string(d.Bytes()) }

// U32 reads an unsigned varint and truncates it to 32 bits.
func (d *Decoder) U32() uint32 { return uint32(d.Uint()) }

// Fence reads a fencing token.
func (d *Decoder) Fence() Fence { return Fence{Index: d.Uint(), Pos: d.U32()} }

// Uints reads a list of unsigned varints.
func (d *Decoder) Uints() []uint64 {
	n := d.Uint()
	if n == 0 || n > uint64(len(d.Rest)) {
		d.Bad = d.Bad || n != 0
		return nil
	}
	v := make([]uint64, n)
	for i := range v {
		v[i] = d.Uint()
	}
	return v
}

// Strs reads a list of strings.
func (d *Decoder) Strs() (v []string) {
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		v = append(v, d.Str())
	}
	return v
}

// List reads a list of byte strings. Unlike Bytes, it returns copies.
func (d *Decoder) List() (v [][]byte) {
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		v = append(v, bytes.Clone(d.Bytes()))
	}
	return v
}

// End panics with a Fault if any read has failed, which means that the store is corrupt or was
// written by a newer release.
func (d *Decoder) End() {
	if d.Bad {
		panic(Fault{fmt.Errorf("fsm: %s record: %w", d.What, ErrFormat)})
	}
}

// ErrFormat is returned for a log entry or record whose format this binary cannot read.
var ErrFormat = errors.New("fsm: unknown format: run the version of fanfold that wrote this data, or a newer one")

// ErrDamaged is returned if a record is missing that the state must contain.
var ErrDamaged = errors.New("the state is damaged")

// Fault is a failure of the local node rather than of a command, such as a disk error or a corrupt
// record. It is raised with panic, as in encoding/json, so that the state machine's logic needs no
// error returns. Apply recovers it and returns the error, and the node stops, because continuing
// would make it diverge from the other replicas.
type Fault struct{ Err error }

// Catch recovers a Fault and stores its error in *err. It must be deferred. Other panics propagate.
func Catch(err *error) {
	switch r := recover().(type) {
	case nil:
	case Fault:
		*err = r.Err
	default:
		panic(r)
	}
}

// Must panics with a Fault if err is not nil.
func Must(err error) {
	if err != nil {
		panic(Fault{err})
	}
}
