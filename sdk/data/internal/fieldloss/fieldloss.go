// Package fieldloss finds the values that would not cross a boundary of a job intact, and collects
// the job's notices, which are never about values.
//
// Readers reject what a record lacks by themselves; see package format. The errors of this package
// are those of encoding, which arise only if a row has such a value:
//
//   - Shuffle and tables: an unexported pointer or map has content, or the content of an any would
//     change its type.
//   - Lists, parameters and all layouts: an unexported field has content, or a field beside an
//     embedded type with a marshaler. An any holds a time or bytes, which would become a string.
//   - JSON, also in a column: embedded structs have fields with one name, a string is not UTF-8, or
//     encoding/json rejects a name. In a file, so is a type like sql.NullInt64, and an integer with a
//     decimal tag.
//   - All layouts: a big.Rat is a fraction, or bytes have a decimal tag.
//   - CSV and lines: a string in an any looks like another type. In lines, a *string is empty. In CSV
//     with one column, it is nil.
//   - Parquet: a time has nanoseconds, and its tag chooses no unit. An integer or a time.Duration has
//     a unit of time in its tag. An any has content, which would be read back as the text of its JSON.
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

// maxText limits the bytes of a notice.
const maxText = 400

// Set collects the notices of one pass over some records. It is safe for concurrent use.
type Set struct {
	mu    sync.Mutex
	total mapreduce.Counters
	log   *slog.Logger // set if no task's result will carry the notices

	readings     []mapreduce.Reading
	readingBytes int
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

func (s *Set) add(text string, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// Add adds a notice. n is 0 for a notice that counts nothing.
func (b Boundary) Add(text string, n int64) { b.set.add(b.text(text), n) }

// text also replaces control characters, because the default logger prints a message as it is.
func (b Boundary) text(text string) string { return printable(b.name+": "+text, maxText) }

func printable(text string, limit int) string {
	return string(format.Printable([]byte(text[:min(len(text), limit)])))
}
