package data

import (
	"context"
	"slices"
)

// Top is the n rows with the greatest values by compare, such as cmp.Compare: the greatest first, equal ones in key order. It reads the table once,
// and holds no more than 2n rows. A task that returns them makes a value of a table.
func (t Table[K, V]) Top(ctx context.Context, n int, compare func(a, b V) int) ([]Row[K, V], error) {
	top := []Row[K, V]{}
	if n <= 0 {
		return top, nil
	}
	trim := func() {
		slices.SortStableFunc(top, func(a, b Row[K, V]) int { return compare(b.Value, a.Value) })
		top = top[:min(n, len(top))]
	}
	full := false // top[n-1] is the one to beat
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
