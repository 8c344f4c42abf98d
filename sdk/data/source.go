package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"unicode/utf8"
)

// Source describes the input of a [MapReduce] without containing its files' records. In is the
// record type that the mapper receives.
//
// Patterns match as in bash: *, ?, [a-z], [!a-z], {a,b}, {01..12}, and ** for any number of
// directories. Wildcards skip names that begin with a dot and the markers of Spark and Hadoop. A
// name that exists is taken literally, and a directory stands for all files below it. A pattern is
// relative to the submitter's working directory, and workers must find the files under the same
// path. If sdk/data/s3 is imported, a pattern such as s3://bucket/books/*.txt reads from a bucket.
//
// Text that is compressed with gzip, zstd, bzip2 or xz is recognized by its content. Such a file
// cannot be split, whatever its size.
type Source[In any] struct {
	Inputs []Input `json:"inputs"`
	// SplitBytes is the amount of input that one map task reads. By default it is between 1 and 32
	// MiB (64 with a combiner), or more if there would be over 256 tasks.
	SplitBytes int64 `json:"split_bytes,omitempty"`
	// Bad is set by [Source.SkipBad].
	Bad BadRecords `json:"bad_records,omitzero"`
}

// Input is one component of a [Source], as stored with the job.
type Input struct {
	Format  string       `json:"format"`            // lines, csv, jsonl, files, list, table, or a registered one
	Pattern string       `json:"pattern,omitempty"` // of files
	Side    int          `json:"side,omitempty"`    // Both: which of its two fields
	Items   Items        `json:"items,omitzero"`    // of a list
	Table   *Stored      `json:"table,omitempty"`
	Options *ReadOptions `json:"options,omitempty"` // set by Source.With
}

// Lines returns a source of the lines of text files, without line endings.
func Lines(pattern string) Source[string] { return source[string]("lines", pattern) }

// CSV returns a source of the rows of CSV files with a header line. T is a map[string]string or a
// struct. Columns are matched to fields by JSON name, or else by field name, ignoring case. Extra
// columns are ignored, and a missing column is an error. Quoted fields may contain line breaks.
// It reads TSV too, and Hive-style directories such as year=2024 are columns. See [ReadOptions].
func CSV[T any](pattern string) Source[T] { return source[T]("csv", pattern) }

// JSONLines returns a source of the documents in JSON Lines (NDJSON) files. Empty lines are
// skipped.
func JSONLines[T any](pattern string) Source[T] { return source[T]("jsonl", pattern) }

// Files returns a source of whole files, which the mapper opens.
func Files(pattern string) Source[File] { return source[File]("files", pattern) }

// List returns a source of the given items, which are stored with the job.
func List[T any](items ...T) Source[T] {
	return Source[T]{Inputs: []Input{{Format: "list", Items: Items{of: items}}}}
}

func source[In any](format, pattern string) Source[In] {
	return Source[In]{Inputs: []Input{{Format: format, Pattern: absolutePattern(cmp.Or(pattern, "."))}}}
}

// absolute makes a local path absolute, because workers have other working directories. It leaves
// URLs unchanged.
func absolute(path string) string {
	if path != "" && !strings.Contains(path, "://") {
		// Abs fails if the working directory was deleted. A task then reports the missing path.
		if whole, err := filepath.Abs(path); err == nil {
			return whole
		}
	}
	return path
}

// And returns the union of two sources.
func (s Source[In]) And(more Source[In]) Source[In] {
	s.Inputs = append(s.Inputs[:len(s.Inputs):len(s.Inputs)], more.Inputs...)
	s.SplitBytes = cmp.Or(s.SplitBytes, more.SplitBytes)
	s.Bad = cmp.Or(s.Bad, more.Bad)
	return s
}

// Either is a record from one of two sources. The other field is nil.
type Either[A, B any] struct {
	A *A `json:"a,omitempty"`
	B *B `json:"b,omitempty"`
}

// Both returns the union of two sources of different types, for a reduce-side join.
func Both[A, B any](a Source[A], b Source[B]) Source[Either[A, B]] {
	both := Source[Either[A, B]]{SplitBytes: cmp.Or(a.SplitBytes, b.SplitBytes), Bad: cmp.Or(a.Bad, b.Bad)}
	for side, inputs := range [][]Input{a.Inputs, b.Inputs} {
		for _, in := range inputs {
			in.Side = side + 1
			both.Inputs = append(both.Inputs, in)
		}
	}
	return both
}

// side allocates A if n is 1, and otherwise B, and returns the pointer to it.
func (e *Either[A, B]) side(n int) any {
	if n == 1 {
		e.A = new(A)
		return e.A
	}
	e.B = new(B)
	return e.B
}

// target returns the pointer to decode a record into: in itself, or one side of an Either.
func target[In any](in *In, side int) any {
	if side == 0 {
		return in
	}
	if e, ok := any(in).(interface{ side(n int) any }); ok {
		return e.side(side)
	}
	return in
}

// Items are the items of a List.
type Items struct {
	of  any
	doc []json.RawMessage
}

// IsZero reports whether there are no items, which omits them from the JSON of other sources.
func (i Items) IsZero() bool { return i.of == nil && i.doc == nil }

// MarshalJSON encodes the items as a JSON array.
func (i Items) MarshalJSON() ([]byte, error) {
	if i.of == nil {
		return json.Marshal(i.doc)
	}
	return json.Marshal(i.of)
}

// UnmarshalJSON reads a JSON array without decoding its elements.
func (i *Items) UnmarshalJSON(doc []byte) error {
	i.of = nil
	return json.Unmarshal(doc, &i.doc)
}

// File is a record of [Files], and the file passed to the callback of [Watch].
type File struct {
	Path string `json:"path"`
	Size int64  `json:"size"`
	// Raw holds the path if it is not valid UTF-8, which JSON cannot represent. Open and Bytes use
	// it.
	Raw []byte `json:"raw,omitempty"`
	// Skipped is set for _skipped.jsonl, the last output file of a job that has skipped bad
	// records. It is their number.
	Skipped int64 `json:"skipped,omitempty"`
}

func newFile(path string, size int64) File { return File{Path: path, Size: size, Raw: rawName(path)} }

// rawName returns the bytes of a name that is not valid UTF-8, which JSON would alter, and
// otherwise nil.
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

// Bytes reads the whole file, as Open does.
func (f File) Bytes(ctx context.Context) ([]byte, error) {
	from, err := f.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	all := bytes.NewBuffer(make([]byte, 0, min(max(f.Size, 0), 1<<30)+bytes.MinRead))
	if _, err := all.ReadFrom(from); err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, err)
	}
	return all.Bytes(), nil
}
