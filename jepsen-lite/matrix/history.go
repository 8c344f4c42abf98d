package matrix

import (
	"slices"

	"github.com/fanfold/fanfold/jepsen-lite/nemesis"
)

// WithHistory drops the cells that need an older release that cannot be built, and returns their
// names in left. has reports whether a commit is available.
func WithHistory(cells []Cell, has func(commit string) bool) (kept []Cell, left []string) {
	for _, c := range cells {
		if slices.ContainsFunc(nemesis.All(), func(n nemesis.Nemesis) bool {
			return n.From != "" && slices.Contains(c.Nemeses, n.Name) && !has(n.From)
		}) {
			left = append(left, c.String())
		} else {
			kept = append(kept, c)
		}
	}
	return kept, left
}
