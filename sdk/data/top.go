package data

import (
	"context"
	"slices"
)

// Top returns the n rows with the greatest values according to compare, such as cmp.Compare. They
// are in descending order, with ties in key order. It reads the table once and holds at most 2n
// rows in memory. A task can use it to turn a table into a small result.
func (t Table[K, V]) Top(ctx context.Context, n int, compare func(a, b V) int) ([]Row[K, V], error) {
	top := []Row[K, V]{}
	if n <= 0 {
		return top, nil
	}
	trim := func() {
		slices.SortStableFunc(top, func(a, b Row[K, V]) int { return compare(b.Value, a.Value) })
		top = top[:min(n, len(top))]
	}
	// Once full is set, a row must exceed top[n-1] to be kept.
	full := false
	for row, err := range t.All(ctx) {
		if err != nil {
			return nil, err
		}
		if full && compare(row.Value, top[n-1].Value) <= 0 {
			continue
		}
		if top = append(top, row); len(top)/2 >= n {
			trim()
			full = true
		}
	}
	trim()
	return top, nil
}
