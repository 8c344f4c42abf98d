package lines

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Order finds the key of a line, and orders lines by their fields.
type Order struct {
	keyFields int
	separator byte
	fields    []fieldOrder // up to the last one that is numeric or descending
}

type fieldOrder struct{ numeric, descending bool }

// NewOrder returns the order for keys of at least one field. Fields are numbered from 1.
func NewOrder(separator byte, keyFields int, numeric, descending []int) Order {
	o := Order{keyFields: keyFields, separator: separator}
	if special := slices.Concat(numeric, descending); len(special) > 0 {
		o.fields = make([]fieldOrder, slices.Max(special))
	}
	for _, field := range numeric {
		o.fields[field-1].numeric = true
	}
	for _, field := range descending {
		o.fields[field-1].descending = true
	}
	return o
}

// Key returns the key fields of a line, or the whole line if it has no more.
func (o *Order) Key(line []byte) []byte {
	end := -1
	for range o.keyFields {
		next := bytes.IndexByte(line[end+1:], o.separator)
		if next < 0 {
			return line
		}
		end += next + 1
	}
	return line[:end]
}

// HasPrefix reports whether AppendPrefix appends anything.
func (o *Order) HasPrefix() bool { return o.fields != nil }

// AppendPrefix appends bytes that compare as the line's fields do under `LC_ALL=C sort -t SEP`,
// with -kN,N for each field, and n and r as it is numeric and descending. The encoding is
// prefix-free, so inverting its bytes reverses the order.
func (o *Order) AppendPrefix(to, line []byte) []byte {
	for _, order := range o.fields {
		var field []byte
		field, line, _ = bytes.Cut(line, []byte{o.separator})
		start := len(to)
		if order.numeric {
			to = appendNumber(to, field)
		} else {
			to = appendText(to, field)
		}
		for i := start; order.descending && i < len(to); i++ {
			to[i] = ^to[i]
		}
	}
	return to
}

func appendText(to, field []byte) []byte {
	for _, c := range field {
		to = append(to, c)
		if c == 0 {
			to = append(to, 0xff)
		}
	}
	return append(to, 0, 1)
}

// appendNumber encodes the number at the start of a field, or zero if there is none, as its sign,
// the length of its integer part, and its digits. Unlike a float64, this distinguishes long numeric
// IDs.
func appendNumber(to, field []byte) []byte {
	if bytes.ContainsAny(field, "+eE") { // sort -n would read 1e+06 as 1
		if d, ok := ParseDecimal(field); ok {
			field = d.Append(nil)
		}
	}
	field, negative := bytes.CutPrefix(bytes.TrimLeft(field, " "), []byte{'-'})
	whole := field[:digits(field)]
	var fraction []byte
	if rest := field[len(whole):]; len(rest) > 0 && rest[0] == '.' {
		fraction = bytes.TrimRight(rest[1:1+digits(rest[1:])], "0")
	}
	whole = bytes.TrimLeft(whole, "0")
	if len(whole)+len(fraction) == 0 {
		return append(to, 0x80)
	}
	start := len(to)
	const short = 0x7e
	if len(whole) < short {
		to = append(to, 0x81+byte(len(whole)))
	} else {
		to = binary.BigEndian.AppendUint32(append(to, 0x81+short), uint32(len(whole)))
	}
	to = append(append(append(to, whole...), fraction...), 0)
	for i := start; negative && i < len(to); i++ {
		to[i] = ^to[i]
	}
	return to
}

// digits returns how many decimal digits text begins with.
func digits(text []byte) (n int) {
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return n
}
