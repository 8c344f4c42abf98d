package demo

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/fanfold/fanfold/docs/examples/textfiles"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Programs are the two jobs of the demo. Their records are splits of the corpus: package textfiles knows what a word is, whatever a
// file is written in, and that one which a cut goes through is counted once.
type Programs struct {
	Count *data.Reduction[textfiles.Split, string, uint64, uint64]
	Index *data.Reduction[textfiles.Split, string, int, []int] // the numbers of the files with a word, ascending
}

// NewPrograms makes them. Workers pause after each split, so that a demo on a small folder can be watched.
func NewPrograms(pause time.Duration) Programs {
	// A lost worker costs an attempt of its splits and nothing else, so the crash limit is generous: the demo kills workers for sport.
	policy := sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5, First: time.Second, CrashLimit: 50})
	return Programs{
		Count: data.MapReduce("words", func(ctx context.Context, split textfiles.Split, emit func(string, uint64)) error {
			for _, part := range split.Parts {
				text, err := split.Read(part)
				if err != nil {
					return err
				}
				for word := range textfiles.Words(text) {
					emit(string(word), 1)
				}
			}
			return wait(ctx, pause)
		}, func(_ context.Context, _ string, counts iter.Seq[uint64]) (sum uint64, _ error) {
			for n := range counts {
				sum += n
			}
			return sum, nil
		}, policy).Combine(func(a, b uint64) uint64 { return a + b }),

		Index: data.MapReduce("index", func(ctx context.Context, split textfiles.Split, emit func(string, int)) error {
			for _, part := range split.Parts {
				text, err := split.Read(part)
				if err != nil {
					return err
				}
				seen := make(map[string]bool, min(len(text)/32, 4096))
				for word := range textfiles.Words(text) {
					if !seen[string(word)] {
						name := string(word)
						seen[name] = true
						emit(name, part.File)
					}
				}
			}
			return wait(ctx, pause)
		}, func(_ context.Context, _ string, files iter.Seq[int]) ([]int, error) {
			return slices.Compact(slices.Sorted(files)), nil // a file that was cut is there twice
		}, policy),
	}
}

// Tasks returns the tasks that a demo worker registers. It is not inlined, because the calling
// package would then compile the generic map-reduce types again.
//
//go:noinline
func Tasks(pause time.Duration) []sdk.Registrable {
	p := NewPrograms(pause)
	return []sdk.Registrable{p.Count, p.Index}
}

func wait(ctx context.Context, pause time.Duration) error {
	if pause <= 0 {
		return nil
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(pause):
		return nil
	}
}

// read is a table as a map: the checks go over it again and again.
func read[V any](ctx context.Context, table data.Table[string, V]) (map[string]V, error) {
	rows := make(map[string]V, table.Rows)
	for row, err := range table.All(ctx) {
		if err != nil {
			return nil, err
		}
		rows[row.Key] = row.Value
	}
	return rows, nil
}
