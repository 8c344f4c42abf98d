package data

import (
	"cmp"
	"encoding/json"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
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
	// MiB (64 with a combiner), up to 128 MiB from 256 tasks, and more from 4,096.
	SplitBytes int64 `json:"split_bytes,omitempty"`
	// Bad is set by [Source.SkipBad].
	Bad BadRecords `json:"bad_records,omitzero"`
	// Params is set by [Source.Given].
	Params []Argument `json:"params,omitempty"`
	// Table is set by [From].
	Table *Stored `json:"table,omitempty"`
}

// Input is one component of a [Source], as stored with the job.
type Input struct {
	Format  string       `json:"format"`            // lines, csv, jsonl, files, list, table, or a registered one
	Pattern string       `json:"pattern,omitempty"` // of files
	Side    int          `json:"side,omitempty"`    // set by Both: 1 for A, 2 for B, plus twice the side within that
	Items   Items        `json:"items,omitzero"`    // of a list
	Table   *Stored      `json:"table,omitempty"`
	Options *ReadOptions `json:"options,omitempty"` // set by Source.With
	Listing string       `json:"listing,omitempty"` // set by Source.Listed
}

// Lines returns a source of the lines of text files, without line endings.
func Lines(pattern string) Source[string] { return source[string]("lines", pattern) }

// CSV returns a source of the rows of CSV files with a header line. T is a map[string]string or a
// struct. Columns are matched to fields by JSON name, or else by field name, ignoring case. Extra
// columns are ignored, and a missing column is an error. So is an empty cell, unless its field is a
// pointer, slice, map or string, or has omitempty. Quoted fields may contain line breaks.
// It reads TSV too, and Hive-style directories such as year=2024 are columns. See [ReadOptions].
func CSV[T any](pattern string) Source[T] { return source[T]("csv", pattern) }

// JSONLines returns a source of the documents in JSON Lines (NDJSON) files. Empty lines are
// skipped. A null or an absent member is like an empty cell of [CSV].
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
	(*sourceSpec)(&s).add((*sourceSpec)(&more))
	return s
}

// sourceSpec is a Source without its type parameter.
type sourceSpec struct {
	Inputs     []Input    `json:"inputs"`
	SplitBytes int64      `json:"split_bytes,omitempty"`
	Bad        BadRecords `json:"bad_records,omitzero"`
	Params     []Argument `json:"params,omitempty"`
	Table      *Stored    `json:"table,omitempty"`
}

// inputs returns a copy of the inputs, with Table in the place of its placeholder.
func (s *sourceSpec) inputs() []Input {
	all := slices.Clone(s.Inputs)
	for i := range all {
		if all[i].Pattern == tablePlaceholder && s.Table != nil {
			all[i].Pattern, all[i].Table = "", s.Table
		}
	}
	return all
}

// add makes s the union of itself and another source. It does not modify the array of s.Inputs.
//
//go:noinline
func (s *sourceSpec) add(more *sourceSpec) {
	s.Inputs, s.Table = append(s.inputs(), more.inputs()...), nil
	s.Params = slices.Concat(s.Params, more.Params)
	s.SplitBytes = cmp.Or(s.SplitBytes, more.SplitBytes)
	s.Bad = cmp.Or(s.Bad, more.Bad)
}

// Either is a record from one of two sources. The other field is nil.
type Either[A, B any] struct {
	A *A `json:"a,omitempty"`
	B *B `json:"b,omitempty"`
}

// Both returns the union of two sources of different types. It can be nested.
func Both[A, B any](a Source[A], b Source[B]) Source[Either[A, B]] {
	both := sourceSpec(a)
	both.add((*sourceSpec)(&b))
	for i := range both.Inputs {
		in := &both.Inputs[i]
		if in.Side = 2*in.Side + 1; i >= len(a.Inputs) {
			in.Side++
		}
	}
	return Source[Either[A, B]](both)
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

// cutSide divides an Input.Side into the side of the outermost Either and the path within that.
func cutSide(path int) (outer, inner int) { return (path-1)%2 + 1, (path - 1) / 2 }

// target returns the pointer to decode a record into: the record itself or, for an Either, the
// field at the given path.
func target(record any, path int) any {
	for side := 0; path > 0; {
		either, ok := record.(interface{ side(n int) any })
		if !ok {
			break
		}
		side, path = cutSide(path)
		record = either.side(side)
	}
	return record
}

// Items are the items of a List.
type Items struct {
	of  any
	doc []json.RawMessage
}

// IsZero reports whether there are no items, which omits them from the JSON of other sources.
func (i Items) IsZero() bool { return i.of == nil && i.doc == nil }

// MarshalJSON encodes the items as a JSON array. It fails if they would lose a field.
func (i Items) MarshalJSON() ([]byte, error) {
	if i.of == nil {
		return json.Marshal(i.doc)
	}
	doc, err := json.Marshal(i.of)
	if check := fieldloss.Values(reflect.TypeOf(i.of), fieldloss.Passed); err == nil && check != nil {
		err = check(reflect.ValueOf(i.of))
	}
	return withoutNotices(doc, i.of), err
}

// UnmarshalJSON reads a JSON array without decoding its elements.
func (i *Items) UnmarshalJSON(doc []byte) error {
	i.of = nil
	return json.Unmarshal(doc, &i.doc)
}

// ReadOptions describes text files that [Lines], [JSONLines] or [CSV] cannot recognize on their
// own. The zero value of each field selects its default. See [Source.With].
type ReadOptions struct {
	// Encoding is a name such as utf-16le, windows-1252 or shift_jis. A byte order mark takes
	// precedence. By default, lines keep their bytes, and cells and JSON must be UTF-8.
	Encoding string `json:"encoding,omitempty"`
	// SkipLines is the number of lines to ignore at the start of each file.
	SkipLines int `json:"skip_lines,omitempty"`
	// TimeLayouts are layouts of package time, such as "2/1/2006", that are tried before ISO 8601.
	TimeLayouts []string `json:"time_layouts,omitempty"`

	// The remaining fields apply to CSV only.

	// Delimiter is an ASCII character. By default a comma, semicolon, tab or bar is detected.
	Delimiter rune `json:"delimiter,omitempty"`
	// NoHeader makes the first row a record. Its columns are Columns, or else the struct's fields.
	NoHeader bool `json:"no_header,omitempty"`
	// Columns names all columns in order, in place of the header's names.
	Columns []string `json:"columns,omitempty"`
	// Null lists the texts that mean null, as an empty cell always does. By default these are NULL,
	// \N, NA and similar, except in string fields.
	Null []string `json:"null,omitempty"`
	// DecimalComma reads numbers such as 1.234,5.
	DecimalComma bool `json:"decimal_comma,omitempty"`
	// NoQuotes treats all quotes as text.
	NoQuotes bool `json:"no_quotes,omitempty"`
	// StrictQuotes applies the quoting of CSV to a TSV file, where a stray quote is otherwise text.
	StrictQuotes bool `json:"strict_quotes,omitempty"`
	// SkipBlankRows ignores rows of nothing but delimiters and spaces. That is the default if
	// the file has several columns, and some field needs a value.
	SkipBlankRows bool `json:"skip_blank_rows,omitempty"`
	// KeepBlankRows reads such rows as records of nulls.
	KeepBlankRows bool `json:"keep_blank_rows,omitempty"`
}

func (o *ReadOptions) internal() format.Options {
	return format.Options(*cmp.Or(o, new(ReadOptions)))
}

// identity encodes the options for the key of a cached result.
func (o *ReadOptions) identity() []byte {
	doc, _ := json.Marshal(o) // they come from JSON
	return doc
}

// With returns a copy of the source whose text files are read with the given options. Invalid
// options fail the job.
func (s Source[In]) With(options ReadOptions) Source[In] {
	s.Inputs = applyOptions(s.Inputs, &options)
	return s
}

// applyOptions returns a copy of inputs in which the text inputs have the options.
//
//go:noinline
func applyOptions(inputs []Input, options *ReadOptions) []Input {
	inputs = slices.Clone(inputs)
	for i := range inputs {
		if in := &inputs[i]; isText(in.Format) {
			in.Format, in.Options = baseFormat(in.Format)+withOptions, options
		}
	}
	return inputs
}

// BadRecords limits how many bad records a job skips before it fails: those that cannot be decoded,
// and those for which its mapper returns [Reject]. If both fields are set, both limits apply. The
// zero value skips none.
type BadRecords struct {
	Max   int64   `json:"max,omitempty"`
	Share float64 `json:"share,omitempty"` // of all records, from 0 to 1
}

// SkipBad returns a copy of the source that skips bad records. The limit is for the whole job,
// including any source that this one is united with. [Stored.Skipped] reports the records. The job
// still fails if a file or a source has ten or more records, and all are bad.
func (s Source[In]) SkipBad(limit BadRecords) Source[In] {
	s.Bad = limit
	return s
}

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
