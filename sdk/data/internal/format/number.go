package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strconv"
	"unsafe"
)

// number parses decimal text into one integer or floating-point type.
type number struct {
	typ           reflect.Type
	size          uintptr
	signed, float bool
	largest       uint64 // of an integer type
}

// numberOf returns the parser for t, or nil if t is not a numeric type.
func numberOf(t reflect.Type) *number {
	n := &number{typ: t, size: t.Size()}
	switch kind := t.Kind(); {
	case kind >= reflect.Int && kind <= reflect.Int64:
		n.signed, n.largest = true, 1<<(t.Bits()-1)-1
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		n.largest = 1<<t.Bits() - 1
	case kind == reflect.Float32, kind == reflect.Float64:
		n.float = true
	default:
		return nil
	}
	return n
}

var (
	errSyntax   = errors.New("is not a number")
	errFraction = errors.New("is not a whole number")
	errRange    = errors.New("is out of range")
)

// set parses text and stores the result in the destination. It returns errSyntax, errFraction or
// errRange, which describe turns into a full message.
func (n *number) set(text []byte, to unsafe.Pointer) error {
	if n.float {
		return n.setFloat(text, to)
	}
	negative := len(text) > 0 && text[0] == '-'
	if negative || (len(text) > 0 && text[0] == '+') {
		text = text[1:]
	}
	u, ok := digits(text)
	if !ok {
		var err error
		if u, err = wholeNumber(text); err != nil {
			return err
		}
	}
	switch {
	case !negative && u <= n.largest:
	case negative && (u == 0 || (n.signed && u <= n.largest+1)):
		u = -u
	default:
		return errRange
	}
	StoreInteger(to, n.size, u)
	return nil
}

func (n *number) setFloat(text []byte, to unsafe.Pointer) error {
	f, err := strconv.ParseFloat(view(text), int(8*n.size))
	switch {
	case err != nil && errors.Is(err, strconv.ErrRange):
		return errRange
	case err != nil, bytes.IndexByte(text, '_') >= 0:
		return errSyntax
	case n.size == 4:
		*(*float32)(to) = float32(f)
	default:
		*(*float64)(to) = f
	}
	return nil
}

// rounded reports whether setFloat has stored another number than the integer or float64 in text.
func (n *number) rounded(text []byte, at unsafe.Pointer) bool {
	stored := reflect.NewAt(n.typ, at).Elem().Float()
	if !bytes.ContainsAny(text, ".eEIN") {
		return strconv.FormatFloat(stored, 'f', 0, 64) != view(text)
	}
	exact, _ := strconv.ParseFloat(view(text), 64)
	return cmp.Compare(stored, exact) != 0
}

func (n *number) describe(text []byte, err error) error {
	if err == errRange {
		return fmt.Errorf("%s %w for %v", clipped(text), err, n.typ)
	}
	return fmt.Errorf("%s %w", clipped(text), err)
}

// digits parses 1 to 19 digits, which cannot overflow.
func digits(text []byte) (u uint64, ok bool) {
	for _, c := range text {
		c -= '0'
		if c > 9 {
			return 0, false
		}
		u = u*10 + uint64(c)
	}
	return u, len(text) > 0 && len(text) <= 19
}

// decimalNumber excludes what else big.Rat accepts: fractions, other bases and huge exponents.
var decimalNumber = regexp.MustCompile(`^[\d.]{1,400}([eE][-+]?\d{1,4})?$`)

// wholeNumber parses an unsigned decimal such as 5.0 or 1e3 exactly. Going through float64 would
// change integers above 2^53.
func wholeNumber(text []byte) (uint64, error) {
	if u, ok := digits(bytes.TrimSuffix(text, []byte(".0"))); ok { // pandas writes whole columns so
		return u, nil
	}
	if !decimalNumber.Match(text) {
		return 0, errSyntax
	}
	switch r, ok := new(big.Rat).SetString(string(text)); {
	case !ok:
		return 0, errSyntax
	case !r.IsInt():
		return 0, errFraction
	case !r.Num().IsUint64():
		return 0, errRange
	default:
		return r.Num().Uint64(), nil
	}
}

// withPoint rewrites 1.234,5 as 1234.5. It fails if a point does not group thousands.
func withPoint(to, text []byte) (_ []byte, ok bool) {
	whole, fraction, comma := bytes.Cut(text, []byte{','})
	if (bytes.IndexByte(whole, '.') >= 0 && !groupsThousands(whole)) || bytes.IndexByte(fraction, '.') >= 0 {
		return to, false
	}
	for _, c := range whole {
		if c != '.' {
			to = append(to, c)
		}
	}
	if comma {
		to = append(append(to, '.'), fraction...)
	}
	return to, true
}

var (
	pointGroups   = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}(\.\d{3})+$`)
	commaDecimal  = regexp.MustCompile(`^[-+]?[\d.]*,\d+$`)
	groupedNumber = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}([,'’\p{Zs}]\d{2,3})*[,'’\p{Zs}]\d{3}([.,]\d+)?$`)
)

// groupsThousands reports whether text is like 1.234 or -12.345.678.
func groupsThousands(text []byte) bool {
	return len(text) > 4 && text[len(text)-4] == '.' && pointGroups.Match(text)
}

// StoreInteger writes the low bytes of u to an integer of the given size.
func StoreInteger(to unsafe.Pointer, size uintptr, u uint64) {
	switch size {
	case 1:
		*(*uint8)(to) = uint8(u)
	case 2:
		*(*uint16)(to) = uint16(u)
	case 4:
		*(*uint32)(to) = uint32(u)
	default:
		*(*uint64)(to) = u
	}
}
