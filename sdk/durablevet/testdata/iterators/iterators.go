// Package iterators has causes and map orders behind iterators, callbacks and type parameters.
package iterators

import (
	"context"
	"database/sql"
	"iter"
	"maps"
	"os"
	"slices"
	"sync"

	"app/flows"
	"app/sets"

	"example.com/library"

	"github.com/fanfold/fanfold/sdk/durable"
)

func settings(yield func(string, string) bool) {
	text, _ := os.ReadFile("settings")
	yield("all", string(text))
}

func guests(db *sql.DB) iter.Seq[string] { return sets.Guests(db) }

func count[S ~func(func(string) bool)](items S) (n int) {
	for range items {
		n++
	}
	return n
}

func causes(ctx context.Context, db *sql.DB, root *os.Root) {
	for name := range sets.Guests(db) { // want `via sets.Guests → sql.DB.QueryRow`
		flows.Use(ctx, name)
	}
	for key := range settings { // want `via settings → os.ReadFile`
		flows.Use(ctx, key)
	}
	for range library.Pages() { // want `via library.Pages → http.Get`
	}
	later := guests(db)
	flows.Use(ctx, slices.Sorted(later))                  // want `sql.DB.QueryRow`
	flows.Use(ctx, maps.Collect(settings))                // want `os.ReadFile`
	flows.Use(ctx, count(sets.NamedGuests(db)))           // want `sql.DB.QueryRow`
	flows.Use(ctx, count(sets.Filter(guests(db), isSet))) // want `sql.DB.QueryRow`
	iter.Pull(guests(db))                                 // want `sql.DB.QueryRow`
	root.WriteFile(root.Name(), nil, 0)                   // want `os.Root.WriteFile`
}

func isSet(name string) bool { return name != "" }

type counts interface{ ~map[string]int }

func orders[M counts](ctx context.Context, m M, set sets.Set[string], shared *sync.Map) {
	for name := range m { // want `slices.Sorted\(maps.Keys\(m\)\)`
		flows.Use(ctx, name)
	}
	for name := range set.All() { // want `set.All\(\) is in a map's random order`
		flows.Use(ctx, name)
	}
	for key := range shared.Range { // want `shared.Range is in a map's random order`
		flows.Use(ctx, key)
	}
	flows.Use(ctx, sets.Values[[]int](m))                // want `random order`
	flows.Use(ctx, slices.Collect(set.All()))            // want `random order`
	set.Each(func(name string) { flows.Use(ctx, name) }) // want `set.Each is in a map's random order`

	for name := range sets.Filter(maps.Keys(m), isSet) { // want `random order`
		flows.Use(ctx, name)
	}

	var keys []any
	shared.Range(func(key, _ any) bool {
		keys = append(keys, key)
		return true
	})
	flows.Use(ctx, keys) // want `keys is in a map's random order`
}

func right(ctx context.Context, db *sql.DB, set sets.Set[string], shared *sync.Map) {
	lazy := sets.Filter(sets.Guests(db), isSet)
	durable.Step(ctx, "list", func(context.Context) ([]string, error) {
		for key := range shared.Range {
			flows.Effect(key)
		}
		return slices.Collect(lazy), nil
	})
	for name := range sets.Filter(sets.Arrange(set.All()), isSet) {
		flows.Use(ctx, name)
	}
	flows.Use(ctx, slices.Collect(sets.Tidy(set.All())))
	for range library.Polls() {
	}
	var names []string
	set.Each(func(name string) { names = append(names, name) })
	slices.Sort(names)
	flows.Use(ctx, []any{names, slices.Sorted(set.All()), count(set.All()), sets.Idle()()})
}
