package data

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// ReadOptions describes text files that [Lines], [JSONLines] or [CSV] cannot recognize on their
// own. The zero value of each field selects its default. See [Source.With].
type ReadOptions struct {
	// Encoding is utf-8, utf-16le, utf-16be, or a single-byte encoding such as windows-1252. A byte
	// order mark takes precedence. By default, lines and cells keep their bytes.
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
	// SkipBlankRows ignores rows of nothing but delimiters, which are otherwise bad records.
	SkipBlankRows bool `json:"skip_blank_rows,omitempty"`
	// KeepBlankRows reads such rows as records of nulls.
	KeepBlankRows bool `json:"keep_blank_rows,omitempty"`
}

func (o *ReadOptions) internal() format.Options {
	return format.Options(*cmp.Or(o, new(ReadOptions)))
}

// With returns a copy of the source whose text files are read with the given options. Invalid
// options fail the job.
func (s Source[In]) With(options ReadOptions) Source[In] {
	s.Inputs = slices.Clone(s.Inputs)
	for i := range s.Inputs {
		if in := &s.Inputs[i]; isText(in.Format) {
			in.Format, in.Options = baseFormat(in.Format)+withOptions, &options
		}
	}
	return s
}

// BadRecords limits how many records that cannot be decoded a job skips before it fails. If both
// fields are set, both limits apply. The zero value skips none.
type BadRecords struct {
	Max   int64   `json:"max,omitempty"`
	Share float64 `json:"share,omitempty"` // of all records, from 0 to 1
}

// SkipBad returns a copy of the source that skips bad records. The limit is for the whole job,
// including any source that this one is united with. [Stored.Skipped] reports the records.
func (s Source[In]) SkipBad(limit BadRecords) Source[In] {
	s.Bad = limit
	return s
}
