// Package format defines the interfaces between sdk/data and the readers and writers of file
// formats. It also converts their text to Go values; see [Decoder].
package format

import (
	"encoding/base64"
	"fmt"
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

// Misread is the cause of a BadRecord that another encoding or notation of numbers would accept.
type Misread struct{ error }

func misread(text string, args ...any) error { return Misread{fmt.Errorf(text, args...)} }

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

// Cells is a row for a CSV file or a line.
type Cells struct {
	Texts []string
	// Empty has the indexes of the empty texts that must not be read as null.
	Empty []int
	// Base64 is set if bytes must be encoded, because the layout's reader expects that.
	Base64 bool
}

// Reset starts the next row.
func (c *Cells) Reset() { c.Texts, c.Empty = c.Texts[:0], c.Empty[:0] }

// Add appends a cell. isPresent is set for the value of a column that can be null.
func (c *Cells) Add(text string, isPresent bool) {
	if isPresent && text == "" {
		c.Empty = append(c.Empty, len(c.Texts))
	}
	c.Texts = append(c.Texts, text)
}

// AddBytes appends a cell of bytes.
func (c *Cells) AddBytes(b []byte) {
	if c.Base64 {
		c.Add(base64.StdEncoding.EncodeToString(b), false)
	} else {
		c.Add(string(b), false)
	}
}
