package inputmatch

import (
	"strconv"
	"strings"
)

// decimal is the exact value of a JSON number, in a form that == compares. As floats, two 64-bit
// IDs that differ in their last digit would be equal.
type decimal struct {
	valid    bool
	negative bool
	digits   string // without leading or trailing zeros; "" for 0
	exponent int64  // the value is digits times ten to this power
}

// parseDecimal returns the zero value unless text is a JSON number whose exponent fits 32 bits.
func parseDecimal(text string) decimal {
	text, negative := strings.CutPrefix(text, "-")
	var exponent int64
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(text[at+1:], 10, 32); err != nil {
			return decimal{}
		}
		text = text[:at]
	}
	whole, fraction, hasPoint := strings.Cut(text, ".")
	leadingZero := len(whole) > 1 && whole[0] == '0' // 007 is a code, not the number 7
	if !isDigits(whole) || leadingZero || (hasPoint && !isDigits(fraction)) {
		return decimal{}
	}
	padded := strings.TrimLeft(whole+fraction, "0")
	digits := strings.TrimRight(padded, "0")
	if digits == "" {
		return decimal{valid: true}
	}
	exponent += int64(len(padded) - len(digits) - len(fraction))
	return decimal{valid: true, negative: negative, digits: digits, exponent: exponent}
}

func isDigits(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}
