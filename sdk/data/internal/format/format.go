// Package format defines the interfaces between sdk/data and the readers and writers of file
// formats. It also converts their text to Go values; see [Decoder].
package format

import (
	"io"
	"reflect"
	"sync"
)

// BadRecord is the error for a record that cannot be decoded in a file that is otherwise readable.
// The reader continues with the next record, so a job may skip it.
type BadRecord struct {
	Column string // empty if the record as a whole is bad
	Err    error
}

func (e *BadRecord) Error() string {
	if e.Column == "" {
		return e.Err.Error()
	}
	return "column " + e.Column + ": " + e.Err.Error()
}

func (e *BadRecord) Unwrap() error { return e.Err }

// Hashable is implemented by a data.Rows that knows which bytes of its file it depends on.
type Hashable interface {
	// WriteContent writes those bytes. It is called before the first row.
	WriteContent(to io.Writer) error
}

// Numbered is implemented by a data.Rows that tracks its row number.
type Numbered interface {
	// Row returns the number of the current row in its file, counted from 1.
	Row() int64
}

// Retractable is implemented by a data.Rows that notes what its records lack.
type Retractable interface {
	// Retract takes back the notes of the current record, which was read without an error.
	Retract()
}

// Partitioned is implemented by a data.Rows that fills fields from Hive-style directories.
type Partitioned interface {
	// SetPartition is called once, before the first row.
	SetPartition(Partition)
}

// Writer writes one output file.
type Writer interface {
	// Write writes an addressable data.Row, which the caller then reuses.
	Write(row reflect.Value) error
	// Close completes the file. It does not close the underlying writer.
	Close() error
}

// Output starts writing a file. Each column's Index is the path to its field in a data.Row.
type Output func(to io.Writer, columns []Field) (Writer, error)

var outputs sync.Map

// RegisterOutput registers an output format under its file extension.
func RegisterOutput(extension string, output Output) { outputs.Store(extension, output) }

// OutputOf returns a registered output format, or nil.
func OutputOf(extension string) Output {
	registered, _ := outputs.Load(extension)
	output, _ := registered.(Output)
	return output
}
