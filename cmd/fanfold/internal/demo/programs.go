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

// Programs holds the demo's two map-reduce programs. Each input record is a split of the corpus.
// Package textfiles defines what a word is in any file encoding, and ensures that a word on a split
// boundary is counted once.
type Programs struct {
	Count *data.Reduction[textfiles.Split, string, uint64, uint64]
	Index *data.Reduction[textfiles.Split, string, int, []int] // maps a word to its file numbers, ascending
}

// NewPrograms returns the programs. Their mappers sleep for pause after each split, so that a demo
// on a small corpus is slow enough to watch.
func NewPrograms(pause time.Duration) Programs {
	// The crash limit is high because the demo kills workers on purpose. A crash costs only one
	// attempt of each split that the worker was running.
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
			return slices.Compact(slices.Sorted(files)), nil // a file that spans splits can appear more than once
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

// wait sleeps for pause, or until ctx is done. Without a pause it always returns nil.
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

// readTable loads a table into a map, because the checks read it several times.
func readTable[V any](ctx context.Context, table data.Table[string, V]) (map[string]V, error) {
	rows := make(map[string]V, table.Rows)
	for row, err := range table.All(ctx) {
		if err != nil {
			return nil, err
		}
		rows[row.Key] = row.Value
	}
	return rows, nil
}
