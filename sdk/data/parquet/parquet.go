// Package parquet adds Parquet input and output to sdk/data:
//
//	orders := parquet.Rows[Order]("orders/*.parquet")
//	files := revenue.Written(parquet.Layout)
//
// Workers must import this package too. Binaries that do not import it do not link the Parquet
// library.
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
// columns are read. A missing column is an error unless the field is omitempty, and null becomes
// the zero value. A value that does not fit its field is an error. The conversions are listed in
// docs/reference/map-reduce.md.
func Rows[T any](pattern string) data.Source[T] { return data.Formatted[T](name, pattern) }
