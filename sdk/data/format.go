package data

import (
	"io"
	"sync"
)

// Format opens a file in a custom input format. It returns the rows that start, or whose row group
// starts, in the byte range [from, end), so that several tasks can share one file.
type Format func(file io.ReaderAt, size, from, end int64) (Rows, error)

// Rows iterates over the rows of a file.
type Rows interface {
	// Next advances to the next row. It returns false at the end.
	Next() (bool, error)
	// Read decodes the current row into v, a pointer to the Source's record type.
	Read(v any) error
	Close() error
}

var (
	formatsMu sync.Mutex
	formats   = map[string]Format{}
)

// RegisterFormat registers an input format under a name. A format's package calls it on import, so
// workers must import that package too.
func RegisterFormat(name string, open Format) {
	formatsMu.Lock()
	defer formatsMu.Unlock()
	formats[name] = open
}

// Formatted returns a source of the rows of files in a registered format.
func Formatted[T any](format, pattern string) Source[T] { return source[T](format, pattern) }

func formatOf(name string) Format {
	formatsMu.Lock()
	defer formatsMu.Unlock()
	return formats[name]
}
