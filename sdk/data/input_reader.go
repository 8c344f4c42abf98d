package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

// piece is the part of one file, list or table that a map task reads.
type piece struct {
	Format  string       `json:"format"`
	Options *ReadOptions `json:"options,omitempty"`
	Side    int          `json:"side,omitempty"`
	Path    string       `json:"path,omitempty"`
	// Raw holds Path if it is not valid UTF-8.
	Raw   []byte `json:"raw,omitempty"`
	Stamp *stamp `json:"stamp,omitempty"`
	From  int64  `json:"from,omitempty"`
	Size  int64  `json:"size,omitempty"`
	// Line is the line number at From, if the plan task has counted lines.
	Line  int64             `json:"line,omitempty"`
	Items []json.RawMessage `json:"items,omitempty"`
	// Part and Bucket select the rows of a table.
	Part           *Part     `json:"part,omitempty"`
	Bucket         int       `json:"bucket,omitempty"`
	Scan           scanOrder `json:"scan,omitzero"`
	codec.RowTypes           // of the table
	// Source tells the JSON inputs of a job apart, so that one cannot hide what another lacks.
	Source string `json:"source,omitempty"`

	record reflect.Type // the mapper's; see recordType
}

// recordType returns the type that the piece's records are read into, or nil if it is unknown.
func (p *piece) recordType() reflect.Type {
	if p.record == nil || p.Side == 0 {
		return p.record
	}
	return reflect.TypeOf(target(reflect.New(p.record).Interface(), p.Side)).Elem()
}

// isPartial reports whether the piece is only a range of a file.
func (p *piece) isPartial() bool { return p.Stamp != nil && p.Size < p.Stamp.Size }

// withOptions is appended to the format name of an input that has ReadOptions. It makes a worker of
// release 0.2 reject the input instead of ignoring the options.
const withOptions = "+options"

func baseFormat(name string) string { return strings.TrimSuffix(name, withOptions) }

func isText(name string) bool {
	name = baseFormat(name)
	return name == "lines" || name == "jsonl" || name == "csv"
}

// reader reads the records of a piece.
type reader struct {
	Rows
	piece *piece
	input *input               // nil for lists, tables and whole files
	text  *textformat.Position // nil unless the input is text
	n     int64                // records so far
	list  *format.Decoder      // nil unless the input is a list
}

// sideName names the piece's side of Both, after a space. The sides are A and B, as in Either.
func (p *piece) sideName() string {
	var sides []string
	for side, path := 0, p.Side; path > 0; {
		side, path = cutSide(path)
		sides = append(sides, "AB"[side-1:side])
	}
	return strings.TrimRight(" "+strings.Join(sides, "."), " ")
}

// noteFields notes how the records so far have filled their fields, for checkMapped.
func (r *reader) noteFields(ctx context.Context) {
	p := r.piece
	input := fieldloss.In(ctx).At(strings.TrimSpace(baseFormat(p.Format) + " input" + p.sideName() + " " + p.Source))
	if r.text != nil {
		input.Decoded(&r.text.Decoder)
	} else if r.list != nil {
		input.Decoded(r.list)
	} else if rows, ok := r.Rows.(fieldloss.Reporting); ok {
		rows.Report(input, p.Path)
	}
}

func open(ctx context.Context, p *piece) (_ *reader, err error) {
	r := &reader{piece: p}
	switch p.Format {
	case "files":
		r.Rows = &items{count: 1, get: func(_ int, v any) error {
			*(v.(*File)) = newFile(p.Path, p.Size)
			return nil
		}}
	case "list":
		r.list = new(format.Decoder)
		r.Rows = &items{count: len(p.Items), get: func(i int, v any) error { return r.list.JSON(p.Items[i], v) }}
	case "table":
		r.Rows, err = openRows(ctx, p)
	default:
		err = r.openFile(ctx)
	}
	return r, err
}

func (r *reader) openFile(ctx context.Context) (err error) {
	p, custom := r.piece, formatOf(r.piece.Format)
	if custom == nil && !isText(p.Format) {
		return sdk.Permanent(fmt.Errorf("format %q of an input is not known to this worker: "+
			"import the package that registers it, such as sdk/data/%[1]s", p.Format))
	}
	if r.input, err = openInput(ctx, p); err != nil {
		return err
	}
	o, part := p.Options.internal(), textformat.Range{From: p.From, To: p.From + p.Size, Line: p.Line}
	switch baseFormat(p.Format) {
	case "lines":
		l := new(textformat.Lines)
		r.Rows, r.text = l, &l.Position
		err = l.Open(r.input, o, part)
	case "jsonl":
		j := new(textformat.JSONLines)
		r.Rows, r.text = j, &j.Position
		err = j.Open(r.input, o, part)
	case "csv":
		c := &textformat.CSV{Record: p.recordType()}
		r.Rows, r.text = c, &c.Position
		err = c.Open(r.input, o, part)
	default:
		if r.Rows, err = custom(r.input, r.input.Size(), part.From, part.To); err != nil {
			r.Rows = new(items)
		} else if partitioned, ok := r.Rows.(format.Partitioned); ok {
			partitioned.SetPartition(format.PartitionOf(p.Path))
		}
	}
	if err != nil {
		return r.finish(sdk.Permanent(fmt.Errorf("%s: %w", p.Path, err)))
	}
	return nil
}

// finish closes the reader and returns the error to report. A changed file or a failed read takes
// precedence over err, which is only its consequence.
func (r *reader) finish(err error) error {
	closed := r.Close()
	if r.input == nil {
		return cmp.Or(err, closed)
	}
	verified := r.input.verify()
	return cmp.Or(verified, err, closed, r.input.close())
}

// broken adds the record's location to an error from Next or Read, and makes it permanent unless it
// came from reading a table's file.
func (r *reader) broken(err error) error {
	if r.piece.Part != nil && !errors.Is(err, errDecode) && !isRejection(err) {
		return err // the store may recover
	}
	if errors.As(err, new(textformat.HeaderError)) {
		return sdk.Permanent(fmt.Errorf("%s: %w", r.piece.Path, err))
	}
	separator := ": "
	if bad, ok := err.(*format.BadRecord); ok && bad.Column != "" {
		separator = ", "
	}
	return sdk.Permanent(fmt.Errorf("%s%s%w", r.location(math.MaxInt64), separator, err))
}

// location describes where the current record is. It reads at most budget bytes to count lines.
func (r *reader) location(budget int64) string {
	p := r.piece
	if r.text != nil {
		// A read error can be ignored here, because verify reports it.
		if line, _ := r.text.Line(budget); line > 0 {
			return fmt.Sprintf("%s, line %d", p.Path, line)
		}
		return fmt.Sprintf("%s, the line at byte %d", p.Path, r.text.Offset())
	}
	if numbered, ok := r.Rows.(format.Numbered); ok {
		return fmt.Sprintf("%s, row %d", p.Path, numbered.Row())
	}
	switch p.Format {
	case "files":
		return p.Path
	case "list":
		return fmt.Sprintf("item %d of this part of the list", r.n)
	case "table":
		if key := r.Rows.(*tableRows).describeKey(); key != "" {
			return fmt.Sprintf("the row of %s (%s)", key, p.Part.Name)
		}
		return fmt.Sprintf("%s, row %d", p.Part.Name, r.n)
	}
	return fmt.Sprintf("%s, row %d of its part", p.Path, r.n)
}

// progress returns how many bytes of the piece have been read, or 0 if that is unknown.
func (r *reader) progress() int64 {
	if r.text == nil {
		return 0
	}
	// The offsets of a compressed or transcoded file refer to the decoded text, so use the position
	// in the file itself.
	if r.text.Whole() {
		return min(r.piece.Size, r.input.reached.Load())
	}
	return min(r.piece.Size, r.text.Offset()-r.piece.From)
}

// items implements Rows for records that are already in memory.
type items struct {
	count int
	get   func(i int, v any) error
	n     int
}

func (i *items) Next() (bool, error) {
	i.n++
	return i.n <= i.count, nil
}

func (i *items) Read(v any) error { return i.get(i.n-1, v) }
func (i *items) Close() error     { return nil }

// tableRows reads one bucket of a table as the input of another MapReduce.
type tableRows struct {
	from *spill.Merger
	row  *spill.Cursor
	set  func(v any, key, value []byte) error
	keys *codec.Codec // nil until the rows are known to fit the mapper's type

	stored codec.RowTypes
}

func openRows(ctx context.Context, p *piece) (*tableRows, error) {
	store, err := Open(p.Path)
	if err != nil {
		return nil, err
	}
	c, err := extentOf(p.Part, p.Bucket, p.Bucket+1).open(ctx, store)
	if err != nil {
		return nil, cannotRead(ctx, err)
	}
	return &tableRows{from: spill.NewMerger([]*spill.Cursor{c}), stored: p.RowTypes}, nil
}

func (r *tableRows) Next() (bool, error) {
	var err error
	if r.row == nil {
		err = r.from.NextBucket()
	} else {
		err = r.from.Next()
	}
	r.row = r.from.First()
	return err == nil && r.row != nil, err
}

func (r *tableRows) Read(v any) error {
	if r.set == nil {
		row, ok := v.(interface {
			reader(codec.RowTypes) (func(v any, key, value []byte) error, codec.Adapter)
			keyCodec() *codec.Codec
		})
		if !ok {
			return fmt.Errorf("%w: they go into a data.Row, not into %T", errDecode, v)
		}
		// The first row was read before its type was known.
		var adapt codec.Adapter
		r.set, adapt = row.reader(r.stored)
		adapt(r.row)
		if r.row.Invalid == nil {
			r.row.Invalid = r.row.ConvertRecord()
		}
		if r.row.Invalid != nil {
			return fmt.Errorf("%w: %w", errDecode, r.row.Invalid)
		}
		r.keys = row.keyCodec()
	}
	if err := r.set(v, r.row.Key, r.row.Value); err != nil {
		return fmt.Errorf("%w: %w", errDecode, err)
	}
	return nil
}

// describeKey names the key of the current row, or returns "".
func (r *tableRows) describeKey() string {
	if r.keys == nil || r.row == nil {
		return ""
	}
	return describeStoredKey(r.keys, r.row.Key)
}

// errDecode marks a row that does not fit its Go type. Retrying cannot help.
var errDecode = errors.New("cannot decode the rows of the table")

func (r *Row[K, V]) reader(stored codec.RowTypes) (func(v any, key, value []byte) error, codec.Adapter) {
	keys, values := codec.ForKey[K](), codec.ForValue[V]()
	return func(v any, key, value []byte) error {
		row := v.(*Row[K, V])
		if err := keys.Read(key, &row.Key); err != nil {
			return err
		}
		return values.Read(value, &row.Value)
	}, codec.AdapterOf(keys.Untyped, values.Untyped, stored)
}

func (r *Row[K, V]) keyCodec() *codec.Codec { return codec.ForKey[K]().Untyped }

func (r *tableRows) Close() error { return r.from.Close() }
