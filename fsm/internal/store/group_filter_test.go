package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestBetween_FindsWhatALinearSearchFinds(t *testing.T) {
	var b Buffer
	var set, bounds []string
	for i := range 12 {
		group := fmt.Sprintf("g%016d", i)
		bounds = append(bounds, group[:5], group, group+"a", group+"z", string(record.PrefixEnd([]byte(group))))
		key := group + "k"
		switch i % 4 {
		case 0:
			continue
		case 1:
			b.Set([]byte(key), []byte{1}, false)
		case 2:
			b.Delete([]byte(key))
			b.Set([]byte(key), []byte{1}, false)
		case 3:
			b.SetLast([]byte(key), []byte{1})
		}
		set = append(set, key)
	}
	for _, low := range bounds {
		for _, high := range bounds {
			want := slices.DeleteFunc(slices.Clone(set), func(key string) bool { return key < low || key >= high })
			changes, _ := b.Between([]byte(low), []byte(high), 0)
			if !slices.EqualFunc(changes, want, func(c *Change, key string) bool { return c.Key == key }) {
				t.Fatalf("[%q, %q) has %d keys, want %q", low, high, len(changes), want)
			}
		}
	}
}
