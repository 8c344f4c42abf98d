// Package parquet adds Parquet input and output to sdk/data:
//
//	orders := parquet.Rows[Order]("orders/*.parquet")
//	files := revenue.Written(parquet.Layout)
//
// Workers must import this package too. Binaries that do not import it do not link the Parquet
// library.
//
// # Reading
//
// These conversions apply at every depth. A field of type any receives the first type listed.
//
//	Column                   Go types
//	boolean                  bool, numbers
//	integer                  int64 or uint64, other numbers that hold it exactly, bool if 0 or 1
//	float16, float, double   float64, float32, integers if it is whole
//	decimal                  json.Number, string and big.Rat (exact), floats (nearest),
//	                         integers if it is whole
//	string, enum             string, []byte, numbers and bool if it parses,
//	                         time.Time as in a CSV cell without TimeLayouts
//	JSON                     string, []byte, anything that json.Unmarshal accepts
//	binary                   []byte, [N]byte, string
//	UUID                     string, [16]byte
//	date, timestamp, INT96   time.Time in UTC, for the years 0 to 9999
//	time, Arrow duration,    time.Duration
//	interval without months
//	list                     []any, slices, arrays
//	map, struct              map[string]any, maps, structs (from a struct only)
//
// Every scalar can also be read as text, into a string or an encoding.TextUnmarshaler. An integer
// field receives a date or time in the column's unit, unless a tag such as
// parquet:"at,timestamp(millisecond)" sets one. With parquet:"price,decimal(2:18)", it receives a
// decimal in cents. That tag does not scale other columns: integers are taken for cents, and floats
// and strings are an error.
//
// A value that does not fit is a bad record, whose error names the file, row and column. Other
// pairs of types, variants and encrypted files fail the job. A scalar column that has only nulls is
// read into any type. A map[string]any record receives all columns. An embedded pointer is read
// from the column that is named after its type, unless the file has its fields as separate columns.
//
// # Writing
//
// The columns are those of CSV output, with their Go types. Nested structs, slices and maps keep
// their structure, and nil is null, as in a type like sql.NullInt64.
//
//	Go type                          Column
//	string, encoding.TextMarshaler   string, which must be valid UTF-8
//	time.Time                        UTC timestamp in microseconds. Finer digits are an error,
//	                                 unless a tag such as parquet:",timestamp(nanosecond)" sets a unit
//	time.Duration                    integer, in nanoseconds
//	an integer with the tag          decimal of 18 digits, or of 38 if the scale is above 18
//	parquet:",decimal(2:18)"
//	interfaces, json.Marshaler       JSON
package parquet

import (
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const name = "parquet"

// Layout writes Parquet files, compressed with Snappy. Pass it to data.Table.Write or
// data.Reduction.Written.
const Layout data.Layout = name

func init() {
	data.RegisterFormat(name, open)
	format.RegisterOutput(name, newWriter)
}

// Rows returns a source of the rows of Parquet files. A file can be split across as many tasks as
// it has row groups.
//
// T is a struct or a map with string keys. A column is matched to a field by the name in its
// parquet tag, its JSON name or its field name, ignoring case if no name is equal. Only matched
// columns are read. A missing column is an error unless the field is omitempty, and so is a null
// that would become a zero, and a value that does not fit its field. The conversions are listed in
// the package's documentation.
func Rows[T any](pattern string) data.Source[T] { return data.Formatted[T](name, pattern) }
