package portable

import (
	"bytes"
	"strconv"
	"strings"
)

// appendNumber appends the canonical form of a JSON number without losing digits. As encoding/json
// does for a float64, it uses an exponent for magnitudes below 1e-6 and from 1e21.
func appendNumber(b []byte, text string) []byte {
	text, negative := strings.CutPrefix(text, "-")
	mantissa, power := text, ""
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		mantissa, power = text[:i], text[i+1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return append(b, '0')
	}
	if negative {
		b = append(b, '-')
	}
	// exponent becomes the power of ten of the first significant digit.
	exponent := int64(0)
	if power != "" {
		var err error
		if exponent, err = strconv.ParseInt(power, 10, 64); err != nil || exponent > 1<<60 || exponent < -1<<60 {
			// The exponent is too large to compute with, so keep the number's text.
			return append(append(append(b, mantissa...), 'e'), power...)
		}
	}
	exponent += int64(len(digits) - len(fraction) - 1)
	digits = strings.TrimRight(digits, "0")
	switch {
	case exponent < -6 || exponent >= 21:
		b = append(b, digits[0])
		if len(digits) > 1 {
			b = append(append(b, '.'), digits[1:]...)
		}
		b = append(b, 'e')
		if exponent > 0 {
			b = append(b, '+')
		}
		return strconv.AppendInt(b, exponent, 10)
	case exponent < 0:
		b = append(b, "0."...)
		b = append(b, bytes.Repeat([]byte{'0'}, int(-exponent-1))...)
		return append(b, digits...)
	case int(exponent) >= len(digits)-1:
		b = append(b, digits...)
		return append(b, bytes.Repeat([]byte{'0'}, int(exponent)-len(digits)+1)...)
	}
	b = append(b, digits[:exponent+1]...)
	return append(append(b, '.'), digits[exponent+1:]...)
}
