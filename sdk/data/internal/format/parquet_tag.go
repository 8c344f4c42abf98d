package format

import (
	"reflect"
	"strconv"
	"strings"
	"time"
)

// MaxDecimalDigits limits a decimal's scale and its length in bytes. Arrow's widest has 76 digits.
const MaxDecimalDigits = 1000

// ParquetTag holds the options of a parquet-go struct tag that affect a value's meaning.
type ParquetTag struct {
	JSON    bool
	Decimal bool // an integer field counts units of 10^-Scale
	Scale   int
	Unit    time.Duration // of timestamp(...) or time(...)
}

// Scaled reports whether an integer with this tag stands for another number than itself.
func (t ParquetTag) Scaled() bool { return t.Decimal && t.Scale > 0 }

var tagUnits = map[string]time.Duration{
	"": time.Millisecond, "millisecond": time.Millisecond, "microsecond": time.Microsecond, "nanosecond": 1,
}

// ParseParquetTag returns the column name in a tag, or "", and its options.
func ParseParquetTag(tag reflect.StructTag) (name string, t ParquetTag) {
	options := strings.Split(tag.Get("parquet"), ",")
	for _, option := range options[1:] {
		option, arguments, _ := strings.Cut(strings.TrimSuffix(option, ")"), "(")
		first, _, _ := strings.Cut(arguments, ":")
		switch option {
		case "json":
			t.JSON = true
		case "decimal":
			scale, err := strconv.Atoi(first)
			t.Decimal = err == nil && 0 <= scale && scale <= MaxDecimalDigits
			t.Scale = scale
		case "timestamp", "time":
			t.Unit = tagUnits[first]
		}
	}
	return options[0], t
}

// Scale returns the scale in the decimal tag of an integer field, or else 0.
func (f Field) Scale() int {
	_, tag := ParseParquetTag(f.Tag)
	t := indirect(f.Type)
	if n := numberOf(t); n == nil || n.float || !tag.Scaled() || HasMarshaler(t) {
		return 0
	}
	return tag.Scale
}

// DecimalText puts a point into the text of an integer that counts units of 10^-scale.
func DecimalText(integer string, scale int) string {
	if scale == 0 {
		return integer
	}
	digits := strings.TrimPrefix(integer, "-")
	sign := integer[:len(integer)-len(digits)]
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	return sign + digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
}
