// Package fieldloss finds and collects the fields that do not cross a boundary of a job intact.
//
// Such a loss may be harmless, as when nobody reads the field afterwards, so it fails only a
// strict job. A notice has the form "boundary: what has happened: remedy [kind:field]".
//
// # What is noticed
//
// A field is ambiguous if, through embedded structs, another field has the same name and conflicts
// with it or hides it.
//
//   - JSON input: no document has a value for a field that is not optional. A string may be null in
//     all documents. If a job has more than 16 sources, the further ones are checked as one.
//   - Input files: all records of one are skipped; a column belongs to an unexported or ambiguous
//     field, or appears twice; the column of an embedded pointer holds other text, cannot be told
//     from those of other fields, or is read into a struct that is embedded by value.
//   - Lists and parameters travel as JSON, so unexported and ambiguous fields are lost, and bytes
//     that are not UTF-8 become U+FFFD. An any arrives as decoded JSON without a notice, because
//     workers do not know its original type. A task that ignores the error of a parameter's Get has
//     a notice.
//   - Shuffle and tables: a field that is not stored has content, the content of an any changes its
//     type, or reading another type rounds a number or leaves a field zero.
//   - Sort, OrderValues and joins: a marshaler decides the order or the match. A *big.Int sorts 10
//     before 9, and a struct that embeds time.Time differs by zone. UUIDs are exempt, and in joins
//     so are plain values such as netip.Addr.
//   - OrderValues: a worker has registered the job without the submitter's order. Only the type by
//     which values are ordered is compared, not the function.
//   - Joins: pairs have matched on a key with a nil pointer or a null of database/sql.
//   - Lookup: the keys have pointers or times, which a Go map may not find.
//
// # Files that disagree
//
// A job compares how the CSV, JSON Lines or Parquet files of a source fill each field. Values stay
// as they are read, and the notice names a file of each kind. Only Parquet has the types of
// columns. Types that give equal values do not disagree, such as int32 and double for an int, or
// two units for a time.Time.
//
//	One file has  Another has                     Field                             Notice
//	values        no such member, or only nulls   any that is not optional          absent
//	values        only empty cells                the same, except strings          absent
//	a decimal     a number or a string            an integer with a decimal tag     mixed
//	an integer    a double, as in 1.234567e+06    string                            mixed
//	a timestamp   another unit                    an integer without a unit's tag   mixed
//	any type      another type                    any                               mixed
//
// # What an output loses
//
// Each of these is a notice, if a row has such a value.
//
//   - All layouts lose unexported fields, and the fields beside an embedded type with a marshaler.
//     A time or []byte in an any becomes a string. sql.NullInt64 and similar types are written as
//     structs, and a big.Rat as a fraction such as 617/50. Bytes with a decimal tag are not written
//     as a decimal. Except in Parquet, an integer with a decimal tag is written, and read, without
//     its point.
//   - JSON Lines, and JSON in a column, lose the fields of embedded structs that have the same
//     name, and bytes that are not UTF-8. A name that encoding/json rejects, such as "Price (€)",
//     is replaced.
//   - In CSV and lines, an empty *string looks like nil, and a string in an any may look like a
//     number. In CSV, a row of only empty cells is not read back without KeepBlankRows, and []byte
//     is written verbatim, but read as base64.
//   - Parquet loses the nanoseconds of a time, unless its tag chooses a unit, and the unit of time
//     in the tag of an integer or a time.Duration. An any is written as JSON, but read as the text
//     of that JSON.
//
// # Where notices appear
//
//   - The job's log has them, and a table's Counters have all but those of the output. A split from
//     the cache reports those of the job that mapped it. All, Lookup and Write log theirs to the
//     task's log, or outside a task to slog.Default.
//   - Await examines a successful job and its children, up to 64 jobs for at most two seconds, if
//     the job's input or result contains a source or a table, or its result contains files.
//   - `fanfold job show` lists those of the tasks that have finished. Like the dashboard, it also
//     shows the notices and skipped records of up to 1,000 descendants, once their tables are
//     complete. The first map-reduce among them can take a minute to appear, unless the job
//     finishes sooner.
//   - The problem DATA_NOTICES has those of a schedule's runs, except for ignored files and lines.
//     A run counts until its jobs expire, or a later run for the same time succeeds. Runs before
//     the last ten count while the tenth is retained. The search for them takes at most 1% of a
//     core, so it lags by minutes among millions of jobs. A run of over 50,000 jobs or 800 MiB of
//     results is reported as not examined.
package fieldloss

import (
	"context"
	"log/slog"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

const (
	maxText     = 400 // bytes of a notice
	maxName     = 120 // bytes of a type's name
	maxUnfilled = 256 // fields of one type
)

// Set collects the notices of one pass over some records. It is safe for concurrent use.
type Set struct {
	mu    sync.Mutex
	total mapreduce.Counters
	log   *slog.Logger // set if no task's result will carry the notices

	readings     []mapreduce.Reading
	readingBytes int
	gaps         mapreduce.Gaps
}

type contextKey struct{}

// Collect returns a context with an empty Set, which the caller reports.
func Collect(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, new(Set))
}

// In returns the Set of a context from Collect. For any other context it returns a new one that logs
// each notice once.
func In(ctx context.Context) *Set {
	if s, ok := ctx.Value(contextKey{}).(*Set); ok {
		return s
	}
	if worker.InTask(ctx) {
		return &Set{log: sdk.Log(ctx)}
	}
	return &Set{log: slog.Default()}
}

// Keep returns a context for which In always returns the same Set, so that nothing is logged twice.
func Keep(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, In(ctx)) }

// Counters returns a copy of the notices so far.
func (s *Set) Counters() (c mapreduce.Counters) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Add(s.total)
	return c
}

// Merge adds the notices of another Set.
func (s *Set) Merge(c mapreduce.Counters) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total.Add(c)
}

// add may be called for every record, so it allocates only for a new notice.
func (s *Set) add(text string, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.total.Noticed[text]; known {
		s.total.Noticed[text] += n
		return
	}
	before := len(s.total.Noticed)
	s.total.Add(mapreduce.Counters{Noticed: map[string]int64{text: n}})
	if s.log != nil && len(s.total.Noticed) > before {
		s.log.Warn(text)
	}
}

// Log writes notices as warnings.
func Log(log *slog.Logger, notices []mapreduce.Counter) {
	for _, n := range notices {
		if n.Value == 0 {
			log.Warn(n.Name)
		} else {
			log.Warn(n.Name, "count", n.Value)
		}
	}
}

// Boundary adds the notices of one place in a job, such as its input or its shuffle.
type Boundary struct {
	set  *Set
	name string
}

// At returns the boundary with a name.
func (s *Set) At(name string) Boundary { return Boundary{set: s, name: name} }

// Add adds a notice that is not about values. n is 0 for a notice that counts nothing.
func (b Boundary) Add(text string, n int64) { b.set.add(b.text(text), n) }

// About is like Add for a notice about n values of a field.
func (b Boundary) About(kind mapreduce.Kind, field, text string, n int64) {
	b.set.add(b.labeled(kind, field, text), n)
}

func (b Boundary) labeled(kind mapreduce.Kind, field, text string) string {
	return kind.Label(printable(field, maxName), b.text(text))
}

// text also replaces control characters, because the default logger prints a message as it is.
func (b Boundary) text(text string) string { return printable(b.name+": "+text, maxText) }

func printable(text string, limit int) string {
	return string(format.Printable([]byte(text[:min(len(text), limit)])))
}

// Unread reports fields for which a file has values that cannot be read into them.
func (b Boundary) Unread(fields []format.Omitted) {
	for _, f := range fields {
		b.About(mapreduce.Lost, f.Path, f.Path+" is not read, because "+f.Reason, 0)
	}
}

// Decoded reports the fields that a decoder has not filled. Those in directories have a value anyway.
func (b Boundary) Decoded(d *format.Decoder, directories format.Partition) {
	b.Unread(d.Unread)
	for _, use := range d.FieldUse() {
		b.Unread(use.Unread)
		record := b.text(printable(use.Type.String(), maxName))
		b.set.Merge(mapreduce.Counters{Unfilled: map[string][]string{record: unfilled(use.Unfilled, directories)}})
	}
}

func unfilled(fields []string, directories format.Partition) (names []string) {
	for _, name := range fields {
		if directories.Find(name) == nil && len(names) < maxUnfilled {
			names = append(names, name)
		}
	}
	return names
}
