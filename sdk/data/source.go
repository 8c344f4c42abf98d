package data

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"
)

// Source is the input of a MapReduce: which records there are, without the records. In is what a mapper gets of each.
//
// A pattern names files as a shell does: * and ? stand for what has no slash, [a-z] for one character, and ** for any
// number of folders; a name that begins with a dot wants a pattern that does. A folder stands for all files in and
// below it. A pattern is relative to where the program runs that submits; the workers must find the files under the same
// path. s3://bucket/books/*.txt takes them from a bucket, when sdk/data/s3 is imported.
//
// Files that end in .gz or .zst are unpacked. One of them is one piece of work, however large it is.
type Source[In any] struct {
	Inputs []Input `json:"inputs"`
	// SplitBytes is how much of the input one map task reads. Default 0: from 1 to 32 MiB, more where there would be more
	// than 256 tasks.
	SplitBytes int64 `json:"split_bytes,omitempty"`
}

// Input is one part of a Source, as it is stored with the job.
type Input struct {
	Format  string  `json:"format"`            // lines, csv, jsonl, files, list, table, or a registered one
	Pattern string  `json:"pattern,omitempty"` // of files
	Side    int     `json:"side,omitempty"`    // Both: which of its two fields
	Items   Items   `json:"items,omitzero"`    // of a list
	Table   *Stored `json:"table,omitempty"`
}

// Lines yields the lines of files, without their ends.
func Lines(pattern string) Source[string] { return source[string]("lines", pattern) }

// CSV yields the rows of files in which columns have names in the first line. T is a struct, whose fields are found by
// their JSON names, or without one by their own, whatever the case; or a map[string]string. Columns that T does not
// have are passed over; a column that a field wants and the file has not is an error. Text in quotes may have
// line ends.
func CSV[T any](pattern string) Source[T] { return source[T]("csv", pattern) }

// JSONLines yields the JSON documents of files that have one in each line. Empty lines are passed over.
func JSONLines[T any](pattern string) Source[T] { return source[T]("jsonl", pattern) }

// Files yields whole files. The mapper opens them.
func Files(pattern string) Source[File] { return source[File]("files", pattern) }

// List yields the given items, which are stored with the job.
func List[T any](items ...T) Source[T] {
	return Source[T]{Inputs: []Input{{Format: "list", Items: Items{of: items}}}}
}

func source[In any](format, pattern string) Source[In] {
	return Source[In]{Inputs: []Input{{Format: format, Pattern: absolute(cmp.Or(pattern, "."))}}}
}

// absolute is a path as workers need it.
func absolute(path string) string {
	if path != "" && !strings.Contains(path, "://") {
		if whole, err := filepath.Abs(path); err == nil { // else the folder we are in is gone: a task says what it does not find
			return whole
		}
	}
	return path
}

// And yields the records of both.
func (s Source[In]) And(more Source[In]) Source[In] {
	s.Inputs = append(s.Inputs[:len(s.Inputs):len(s.Inputs)], more.Inputs...)
	s.SplitBytes = cmp.Or(s.SplitBytes, more.SplitBytes)
	return s
}

// Either is a record of one of two sources: the other field is nil.
type Either[A, B any] struct {
	A *A `json:"a,omitempty"`
	B *B `json:"b,omitempty"`
}

// Both yields the records of two sources of different types, as a join wants them.
func Both[A, B any](a Source[A], b Source[B]) Source[Either[A, B]] {
	both := Source[Either[A, B]]{SplitBytes: cmp.Or(a.SplitBytes, b.SplitBytes)}
	for side, inputs := range [][]Input{a.Inputs, b.Inputs} {
		for _, in := range inputs {
			in.Side = side + 1
			both.Inputs = append(both.Inputs, in)
		}
	}
	return both
}

// side makes room for a record of one of the sources.
func (e *Either[A, B]) side(n int) any {
	if n == 1 {
		e.A = new(A)
		return e.A
	}
	e.B = new(B)
	return e.B
}

// target is where a record of an input goes.
func target[In any](in *In, side int) any {
	if e, ok := any(in).(interface{ side(n int) any }); ok && side > 0 {
		return e.side(side)
	}
	return in
}

// Items are the items of a List.
type Items struct {
	of  any
	doc []json.RawMessage
}

// IsZero leaves them out of the JSON of other sources.
func (i Items) IsZero() bool { return i.of == nil && i.doc == nil }

// MarshalJSON writes a list.
func (i Items) MarshalJSON() ([]byte, error) {
	if i.of == nil {
		return json.Marshal(i.doc)
	}
	return json.Marshal(i.of)
}

// UnmarshalJSON reads a list and leaves its items as they are.
func (i *Items) UnmarshalJSON(doc []byte) error {
	i.of = nil
	return json.Unmarshal(doc, &i.doc)
}

// File is a record of Files, and what a job of Watch is about.
type File struct {
	Path string `json:"path"`
	Size int64  `json:"size"`
	// Raw is the path of a file whose name is not UTF-8, which JSON cannot carry. Open and Bytes go by it.
	Raw []byte `json:"raw,omitempty"`
}

func newFile(path string, size int64) File { return File{Path: path, Size: size, Raw: rawName(path)} }

// rawName is nil for a name that JSON can carry.
func rawName(name string) []byte {
	if utf8.ValidString(name) {
		return nil
	}
	return []byte(name)
}

func (f File) name() string {
	if f.Raw != nil {
		return string(f.Raw)
	}
	return f.Path
}

// Open opens the file. One that ends in .gz or .zst is unpacked.
func (f File) Open(ctx context.Context) (io.ReadCloser, error) { return openInput(ctx, f.name()) }

// Bytes reads the whole file.
func (f File) Bytes(ctx context.Context) ([]byte, error) {
	if path := f.name(); !packed(path) && !strings.Contains(path, "://") {
		return os.ReadFile(path)
	}
	from, err := f.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	data, err := io.ReadAll(from)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, err)
	}
	return data, nil
}
