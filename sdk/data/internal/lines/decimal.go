package lines

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
)

// Decimal is an exact decimal number. A floating-point sum would depend on how the input is split,
// and would be wrong for money.
type Decimal struct {
	units int64    // in 10^-scale
	large *big.Int // replaces units if set; never modified
	scale int
}

// maxDigits limits a number's text and its exponent. It covers every float64.
const maxDigits = 400

// ParseDecimal parses a number such as -12, 0.5 or 1e+06. It ignores surrounding spaces.
func ParseDecimal(text []byte) (Decimal, bool) {
	if len(text) > maxDigits {
		return Decimal{}, false
	}
	return ParseSum(bytes.Trim(text, " \r"))
}

// ParseSum parses the output of Append. It has no length limit, because a sum may be longer than
// its terms.
func ParseSum(text []byte) (d Decimal, ok bool) {
	negative := len(text) > 0 && text[0] == '-'
	if negative || (len(text) > 0 && text[0] == '+') {
		text = text[1:]
	}
	whole := text[:digits(text)]
	var fraction []byte
	text = text[len(whole):]
	if len(text) > 0 && text[0] == '.' {
		fraction = text[1 : 1+digits(text[1:])]
		text = text[1+len(fraction):]
	}
	d.scale = len(fraction)
	if len(whole)+len(fraction) == 0 {
		return d, false
	}
	if len(text) > 0 {
		exponent, err := strconv.Atoi(string(text[1:]))
		if text[0]|0x20 != 'e' || err != nil || exponent < -maxDigits || exponent > maxDigits {
			return d, false
		}
		d.scale -= exponent
	}
	if len(whole)+len(fraction) > 18 {
		d.large, _ = new(big.Int).SetString(string(whole)+string(fraction), 10)
		if negative {
			d.large.Neg(d.large)
		}
	} else {
		for _, part := range [2][]byte{whole, fraction} {
			for _, c := range part {
				d.units = d.units*10 + int64(c-'0')
			}
		}
		if negative {
			d.units = -d.units
		}
	}
	return d.scaled(0), true
}

// scaled returns the same number with at least the given scale.
func (d Decimal) scaled(scale int) Decimal {
	for d.scale < scale && d.large == nil && d.units < math.MaxInt64/10 && d.units > math.MinInt64/10 {
		d.units, d.scale = d.units*10, d.scale+1
	}
	if d.scale < scale {
		factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale-d.scale)), nil)
		d.large, d.scale = factor.Mul(factor, d.big()), scale
	}
	return d
}

func (d Decimal) big() *big.Int {
	if d.large != nil {
		return d.large
	}
	return big.NewInt(d.units)
}

// Add returns the sum.
func (d Decimal) Add(e Decimal) Decimal {
	if d.scale != e.scale {
		d, e = d.scaled(e.scale), e.scaled(d.scale)
	}
	if sum := d.units + e.units; d.large == nil && e.large == nil && (sum > d.units) == (e.units > 0) {
		return Decimal{units: sum, scale: d.scale}
	}
	return Decimal{large: new(big.Int).Add(d.big(), e.big()), scale: d.scale}
}

// Append writes the number without an exponent and without trailing zeros in its fraction.
func (d Decimal) Append(to []byte) []byte {
	var room [24]byte
	text := strconv.AppendInt(room[:0], d.units, 10)
	if d.large != nil {
		text = []byte(d.large.String())
	}
	if text[0] == '-' {
		to, text = append(to, '-'), text[1:]
	}
	point := len(text) - d.scale
	if point > 0 {
		to = append(to, text[:point]...)
	} else {
		to = append(to, '0')
	}
	fraction := bytes.TrimRight(text[max(point, 0):], "0")
	if len(fraction) == 0 {
		return to
	}
	to = append(to, '.')
	for range -point {
		to = append(to, '0')
	}
	return append(to, fraction...)
}
