package parquet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"
	"unsafe"

	meta "github.com/parquet-go/parquet-go/format"
)

// cursor iterates over the entries of one column, a page at a time. An entry has a definition
// level, a repetition level and, if it is fully defined, a value.
type cursor struct {
	leaf  *node
	pages *pages

	defs, reps []byte // nil if all are zero
	entry, end int
	dense      int  // end if every entry of the page has a value, and otherwise 0
	value      int  // number of values taken from the page
	indexed    bool // whether the values are those of the dictionary
	indexes    []int32
	values
}

// values are the decoded values of a page or dictionary.
type values struct {
	fixed []byte // numbers and booleans; valid until the next page
	// text is a copy of the byte arrays, so that the strings of records can be parts of it.
	text    string
	offsets []uint32 // nil for a fixed width
}

func (c *cursor) fail(err error) {
	panic(failure{fmt.Errorf("cannot read column %s, which may be damaged: %w", c.leaf.path, err)})
}

func (c *cursor) more() bool { return c.entry < c.end || c.load() }

// load advances to the next page that has entries.
func (c *cursor) load() bool {
	for c.entry == c.end {
		if c.pages.left <= 0 {
			return false
		}
		if err := c.pages.next(c); err != nil {
			c.fail(err)
		}
	}
	return true
}

// def returns the definition level of the current entry.
func (c *cursor) def() byte {
	if c.entry < c.dense {
		return c.leaf.def
	}
	return c.storedDef()
}

func (c *cursor) storedDef() byte {
	if c.entry == c.end && !c.load() {
		c.fail(errors.New("it has fewer rows than its row group"))
	}
	if len(c.defs) == 0 {
		return 0
	}
	return c.defs[c.entry]
}

// continues reports whether the current entry adds an element to a list at this level or deeper.
func (c *cursor) continues(rep byte) bool { return c.more() && c.reps[c.entry] >= rep }

// take consumes an entry that must have a value, and returns the index of that value.
func (c *cursor) take() int {
	if c.entry >= c.dense && c.storedDef() != c.leaf.def {
		c.fail(errors.New("its nulls contradict those of another column"))
	}
	return c.advance()
}

// advance is take for an entry that is known to have a value.
func (c *cursor) advance() int {
	i := c.index()
	c.entry++
	c.value++
	return i
}

// index returns the index of the next value.
func (c *cursor) index() int {
	if c.indexed {
		return int(c.indexes[c.value])
	}
	return c.value
}

// shortcut returns a decoder like general, which needs one call instead of five for the commonest
// types in a page without nulls.
func (c *cursor) shortcut(t reflect.Type, general decoder) decoder {
	isInt64 := t == reflect.TypeFor[int64]() || (t == reflect.TypeFor[int]() && t.Size() == 8)
	isDouble := t == reflect.TypeFor[float64]() && c.leaf.kind == kindFloat && c.leaf.width == 8
	isMicroseconds := c.leaf.kind == kindTimestamp && c.leaf.unit == time.Microsecond && c.leaf.width == 8
	switch {
	case (isInt64 && c.leaf.kind == kindInt) || isDouble: // both are copied bit for bit
		narrow := c.leaf.width == 4
		return func(to unsafe.Pointer) {
			switch {
			case c.entry >= c.dense:
				general(to)
			case narrow:
				*(*int64)(to) = int64(int32(binary.NativeEndian.Uint32(c.fixed[4*c.advance():])))
			default:
				*(*uint64)(to) = binary.NativeEndian.Uint64(c.fixed[8*c.advance():])
			}
		}
	case t == timeType && isMicroseconds:
		return func(to unsafe.Pointer) {
			if c.entry >= c.dense {
				general(to)
				return
			}
			micros := binary.NativeEndian.Uint64(c.fixed[8*c.index():])
			if micros >= lastSecond*1e6 { // before 1970, or possibly out of range
				general(to)
				return
			}
			c.advance()
			*(*time.Time)(to) = time.UnixMicro(int64(micros)).UTC()
		}
	case t == stringType && c.leaf.kind == kindString && c.leaf.physical == meta.ByteArray:
		return func(to unsafe.Pointer) {
			if c.entry >= c.dense {
				general(to)
				return
			}
			i := c.advance()
			*(*string)(to) = c.text[c.offsets[i]:c.offsets[i+1]]
		}
	}
	return general
}

// skip consumes an entry.
func (c *cursor) skip() {
	if c.def() == c.leaf.def {
		c.value++
	}
	c.entry++
}

func (c *cursor) bool() bool {
	i := c.take()
	return c.fixed[i/8]>>(i%8)&1 != 0
}

func (c *cursor) uint() uint64 {
	i := c.take()
	if c.leaf.width == 4 {
		return uint64(binary.NativeEndian.Uint32(c.fixed[4*i:]))
	}
	return binary.NativeEndian.Uint64(c.fixed[8*i:])
}

func (c *cursor) int() int64 {
	if c.leaf.width == 4 {
		return int64(int32(c.uint()))
	}
	return int64(c.uint())
}

func (c *cursor) float() float64 {
	switch c.leaf.width {
	case 2:
		b := c.string()
		return float16(uint16(b[0]) | uint16(b[1])<<8)
	case 4:
		return float64(math.Float32frombits(uint32(c.uint())))
	}
	return math.Float64frombits(c.uint())
}

func (c *cursor) string() string {
	i := c.take()
	if c.leaf.physical == meta.ByteArray {
		return c.text[c.offsets[i]:c.offsets[i+1]]
	}
	return c.text[i*c.leaf.width:][:c.leaf.width]
}

// int96 returns the nanoseconds of the day and the Julian day of a legacy timestamp.
func (c *cursor) int96() (nanos, day int64) {
	i := c.take()
	words := (*[3]uint32)(unsafe.Pointer((*[12]byte)(c.fixed[12*i:])))
	return int64(words[0]) | int64(words[1])<<32, int64(int32(words[2]))
}

// float16 converts an IEEE 754 half-precision number.
func float16(bits uint16) float64 {
	exponent, fraction := int(bits>>10&0x1f), float64(bits&0x3ff)
	f := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent == 0x1f && fraction == 0:
		f = math.Inf(1)
	case exponent == 0x1f:
		return math.NaN()
	}
	if bits>>15 != 0 {
		return -f
	}
	return f
}
