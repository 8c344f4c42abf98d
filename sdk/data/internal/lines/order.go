package lines

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Order finds the key of a line, and orders lines by numeric fields.
type Order struct {
	keyFields int
	numeric   []bool // for each field up to the last numeric one
}

// NewOrder returns the order for keys of at least one field. Numeric fields are numbered from 1.
func NewOrder(keyFields int, numeric []int) Order {
	o := Order{keyFields: keyFields}
	if len(numeric) > 0 {
		o.numeric = make([]bool, slices.Max(numeric))
	}
	for _, field := range numeric {
		o.numeric[field-1] = true
	}
	return o
}

// Key returns the key fields of a line, or the whole line if it has no more.
func (o *Order) Key(line []byte) []byte {
	end := -1
	for range o.keyFields {
		tab := bytes.IndexByte(line[end+1:], '\t')
		if tab < 0 {
			return line
		}
		end += tab + 1
	}
	return line[:end]
}

// HasPrefix reports whether AppendPrefix appends anything.
func (o *Order) HasPrefix() bool { return o.numeric != nil }

// AppendPrefix appends bytes that compare as the line's fields do under `LC_ALL=C sort -t TAB`,
// with -kN,N for a text field and -kN,Nn for a numeric one. The encoding is prefix-free.
func (o *Order) AppendPrefix(to, line []byte) []byte {
	for _, numeric := range o.numeric {
		var field []byte
		field, line, _ = bytes.Cut(line, []byte{'\t'})
		if numeric {
			to = appendNumber(to, field)
			continue
		}
		for _, c := range field {
			to = append(to, c)
			if c == 0 {
				to = append(to, 0xff)
			}
		}
		to = append(to, 0, 1)
	}
	return to
}

// appendNumber encodes the number at the start of a field, or zero if there is none, as its sign,
// the length of its integer part, and its digits. Unlike a float64, this distinguishes long numeric
// IDs.
func appendNumber(to, field []byte) []byte {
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
