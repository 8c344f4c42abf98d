// Package maporder has values in the order of a map.
package maporder

import (
	"context"
	"log"
	"maps"
	"slices"
	"sort"
	"strings"

	"app/flows"
	"app/orders"

	"example.com/library"

	"github.com/fanfold/fanfold/sdk/durable"
)

func wrong(ctx context.Context, m map[string]int, byOrder map[orders.Order]int) {
	for name := range maps.Keys(m) { // want `ranges over m .* slices.Sorted\(maps.Keys\(m\)\)`
		flows.Use(ctx, name)
	}
	for o := range byOrder { // want `slices.SortedFunc\(maps.Keys\(byOrder\), compare\)`
		durable.Start(ctx, flows.Task, any(o))
	}
	for _, name := range orders.Names(m) { // want `orders.Names\(m\) is in a map's random order`
		flows.Use(ctx, name)
	}

	names := slices.Collect(maps.Keys(m))
	flows.Use(ctx, strings.Join(names, ",")) // want `random order`
	library.Do(ctx, "mail", func() error {
		flows.Effect(names) // want `names is in a map's random order`
		return nil
	})

	text := ""
	for name := range m {
		text += name
	}
	flows.Use(ctx, []string{text}) // want `text is in a map's random order`
}

func arrange(names []string) { slices.Sort(names) }

func right(ctx context.Context, m map[string]int, futures map[string]*durable.Future[int]) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		flows.Use(ctx, name)
	}
	for range m {
		flows.Use(ctx, 1)
	}

	a := orders.Names(m)
	sort.Sort(sort.Reverse(sort.StringSlice(a)))
	b := orders.Names(m)
	arrange(b)
	c := orders.Names(m)
	flows.Use(ctx, []any{a, b, len(c), slices.Sorted(slices.Values(c))})

	sum := 0
	results := map[string]int{}
	for name, future := range futures {
		results[name], _ = future.Get(ctx)
		sum += results[name]
	}
	flows.Use(ctx, []any{sum, results})

	var once []string
	for name := range m {
		once = append(once, name)
	}
	log.Print(once)
	library.Do(ctx, "mail", func() error {
		flows.Effect(once)
		return nil
	})
}
