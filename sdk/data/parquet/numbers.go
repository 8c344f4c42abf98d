package parquet

import (
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"reflect"
	"strconv"
	"strings"

	meta "github.com/parquet-go/parquet-go/format"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const maxDecimalDigits = format.MaxDecimalDigits

// integer holds any int64 or uint64.
type integer struct {
	magnitude uint64
	negative  bool
}

func signed(i int64) integer {
	if i < 0 {
		return integer{-uint64(i), true}
	}
	return integer{magnitude: uint64(i)}
}

func (i integer) String() string {
	if i.negative {
		return "-" + strconv.FormatUint(i.magnitude, 10)
	}
	return strconv.FormatUint(i.magnitude, 10)
}

func (n *node) storedAsBytes() bool {
	return n.physical == meta.ByteArray || n.physical == meta.FixedLenByteArray
}

func (v converter) bools() func() bool {
	switch v.n.kind {
	case kindBool:
		return v.c.bool
	case kindInt, kindUint, kindString:
		text := v.texts()
		return func() bool {
			s := text()
			b, err := strconv.ParseBool(s)
			if err != nil {
				v.outOfRange(strconv.Quote(s), "bool")
			}
			return b
		}
	}
	return nil
}

func (v converter) integers(t reflect.Type) func() integer {
	c := v.c
	switch v.n.kind {
	case kindTimestamp, kindTime, kindDuration:
		if v.tag.Unit != 0 {
			return v.ticks(t)
		} else if v.n.physical == meta.Int96 {
			return nil // it has no unit
		}
		fallthrough
	case kindInt, kindDate:
		return func() integer { return signed(c.int()) }
	case kindUint:
		return func() integer { return integer{magnitude: c.uint()} }
	case kindBool:
		return func() (i integer) {
			if c.bool() {
				i.magnitude = 1
			}
			return i
		}
	case kindFloat: // pandas writes integers with nulls this way
		return func() integer {
			f := c.float()
			if f != math.Trunc(f) || math.Abs(f) >= 1<<64 {
				v.outOfRange(f, t)
				return integer{}
			}
			return integer{uint64(math.Abs(f)), f < 0}
		}
	case kindDecimal:
		return v.decimalIntegers(t)
	case kindString:
		return func() integer {
			s := c.string()
			digits, negative := strings.CutPrefix(s, "-")
			if !negative {
				digits = strings.TrimPrefix(s, "+")
			}
			magnitude, err := strconv.ParseUint(digits, 10, 64)
			if err != nil {
				v.outOfRange(strconv.Quote(s), t)
			}
			return integer{magnitude, negative}
		}
	}
	return nil
}

// floats returns a reader of floats with size bits. It rounds fractions to the nearest value, but
// rejects integers that a float cannot represent exactly.
func (v converter) floats(size int) func() float64 {
	target, mantissa := fmt.Sprint("float", size), 53
	if size == 32 {
		mantissa = 24
	}
	parse := func(s string) float64 {
		f, err := strconv.ParseFloat(s, size)
		if err != nil {
			v.outOfRange(strconv.Quote(s), target)
		}
		return f
	}
	switch v.n.kind {
	case kindFloat:
		return v.c.float
	case kindInt, kindUint, kindBool:
		read := v.integers(nil)
		return func() float64 {
			i := read()
			if bits.Len64(i.magnitude)-bits.TrailingZeros64(i.magnitude) > mantissa {
				v.outOfRange(i, target+" exactly")
			}
			if i.negative {
				return -float64(i.magnitude)
			}
			return float64(i.magnitude)
		}
	case kindDecimal:
		unit := math.Pow10(v.n.scale)
		return func() float64 {
			d := v.decimal()
			// Both operands are exact, so the division rounds correctly.
			if size == 64 && d.large == nil && signed(d.small).magnitude <= 1<<53 && v.n.scale <= 22 {
				return float64(d.small) / unit
			}
			return parse(d.text(v.n.scale))
		}
	case kindString:
		return func() float64 { return parse(v.c.string()) }
	}
	return nil
}

// decimal is the unscaled value of a decimal. It is in large, or in small if large is nil.
type decimal struct {
	small int64
	large *big.Int
}

func (v converter) decimal() decimal {
	if !v.n.storedAsBytes() {
		return decimal{small: v.c.int()}
	}
	b := v.c.string() // big-endian two's complement
	if len(b) == 0 || len(b) > maxDecimalDigits {
		v.r.reject(v.n, fmt.Errorf("a decimal of %d bytes is invalid", len(b)))
		return decimal{}
	}
	for len(b) > 8 && b[0] == byte(int8(b[1])>>7) {
		b = b[1:] // sign extension
	}
	if len(b) <= 8 {
		small := int64(int8(b[0]))
		for i := 1; i < len(b); i++ {
			small = small<<8 | int64(b[i])
		}
		return decimal{small: small}
	}
	large := new(big.Int).SetBytes([]byte(b))
	if b[0] >= 0x80 {
		large.Sub(large, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return decimal{large: large}
}

func (d decimal) text(scale int) string {
	text := strconv.FormatInt(d.small, 10)
	if d.large != nil {
		text = d.large.String()
	}
	return format.DecimalText(text, scale)
}

// decimalIntegers returns a reader of decimals as integers, in units of the scale in the field's
// tag if it has one. It rejects a value that leaves a fraction.
func (v converter) decimalIntegers(t reflect.Type) func() integer {
	shift := -v.n.scale
	if v.tag.Decimal {
		shift += v.tag.Scale
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(shift, -shift))), nil)
	var whole, rest big.Int
	return func() integer {
		d := v.decimal()
		if d.large == nil && shift == 0 {
			return signed(d.small)
		}
		whole.SetInt64(d.small)
		if d.large != nil {
			whole.Set(d.large)
		}
		if shift >= 0 {
			whole.Mul(&whole, factor)
		} else {
			whole.QuoRem(&whole, factor, &rest)
		}
		negative := whole.Sign() < 0
		if rest.Sign() != 0 || !whole.Abs(&whole).IsUint64() {
			v.outOfRange(d.text(v.n.scale), t)
			return integer{}
		}
		return integer{whole.Uint64(), negative}
	}
}
