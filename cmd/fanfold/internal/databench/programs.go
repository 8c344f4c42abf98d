package databench

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// These are the programs under test, written as a user would write them.
var (
	words = data.MapReduce("bench.words", func(_ context.Context, line string, emit func(string, int)) error {
		for w := range strings.FieldsSeq(line) {
			emit(w, 1)
		}
		return nil
	}, func(_ context.Context, _ string, counts iter.Seq[int]) (n int, _ error) {
		for c := range counts {
			n += c
		}
		return n, nil
	}).Combine(func(a, b int) int { return a + b })

	sorted = data.Sort("bench.sort", func(_ context.Context, line string, emit func(string, struct{})) error {
		emit(line, struct{}{})
		return nil
	})

	// groups has no combiner on purpose: every record travels to the reducer of its key.
	groups = data.MapReduce("bench.groups", func(_ context.Context, line string, emit func(string, int)) error {
		emit(line[:min(len(line), groupKey)], len(line))
		return nil
	}, func(_ context.Context, _ string, sizes iter.Seq[int]) (n int, _ error) {
		for size := range sizes {
			n += size
		}
		return n, nil
	})

	index = data.MapReduce("bench.index", func(ctx context.Context, file data.File, emit func(string, string)) error {
		text, err := file.Bytes(ctx)
		if err != nil {
			return err
		}
		seen := make(map[string]struct{}, min(len(text)/32, 4096))
		for name := range identifiers(string(text)) {
			before := len(seen)
			seen[name] = struct{}{}
			if len(seen) > before {
				emit(name, file.Path)
			}
		}
		return nil
	}, func(_ context.Context, _ string, paths iter.Seq[string]) ([]string, error) {
		return slices.Collect(paths), nil
	})
)

// groupKey is the length of the record prefix that identifies a group.
const groupKey = 3

// Tasks returns the tasks that a benchmark worker registers. It is not inlined, because the calling
// package would then compile the generic map-reduce types again.
//
//go:noinline
func Tasks() []sdk.Registrable { return []sdk.Registrable{words, sorted, groups, index, revenue} }

// identifiers yields the runs of ASCII letters, digits and underscores in text.
func identifiers[T string | []byte](text T) iter.Seq[T] {
	return func(yield func(T) bool) {
		start := -1
		for i := range len(text) {
			b := text[i]
			if part := ('a' <= b|0x20 && b|0x20 <= 'z') || ('0' <= b && b <= '9') || b == '_'; part == (start >= 0) {
				continue
			}
			if start >= 0 {
				if !yield(text[start:i]) {
					return
				}
				start = -1
				continue
			}
			start = i
		}
		if start >= 0 {
			yield(text[start:])
		}
	}
}
