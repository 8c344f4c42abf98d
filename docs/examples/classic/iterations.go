package main

import (
	"context"
	"iter"
	"math"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Point is in a plane.
type Point struct{ X, Y float64 }

// Mass is the sum of N points.
type Mass struct{ X, Y, N float64 }

func (a Mass) plus(b Mass) Mass { return Mass{a.X + b.X, a.Y + b.Y, a.N + b.N} }

var centers = data.NewParam[map[int]Point]("centers")

var recenter = data.MapReduce("recenter", func(ctx context.Context, p Point, emit func(int, Mass)) error {
	all, err := centers.Get(ctx)
	nearest, least := 0, math.Inf(1)
	for i, c := range all {
		if d := math.Hypot(c.X-p.X, c.Y-p.Y); d < least || (d == least && i < nearest) {
			nearest, least = i, d
		}
	}
	emit(nearest, Mass{p.X, p.Y, 1})
	return err
}, func(_ context.Context, _ int, parts iter.Seq[Mass]) (Point, error) {
	var m Mass
	for part := range parts {
		m = m.plus(part)
	}
	return Point{m.X / m.N, m.Y / m.N}, nil
}).Combine(Mass.plus)

// KMeans improves, in three rounds, the centers that its source is given.
var KMeans = durable.Define("k-means", func(ctx context.Context, points data.Source[Point]) (found map[int]Point, _ error) {
	for range 3 {
		table, err := durable.Call(ctx, recenter, points)
		if err == nil {
			found, err = durable.Step(ctx, "read", func(ctx context.Context) (map[int]Point, error) { return data.Lookup(ctx, table) })
		}
		if err != nil {
			return nil, err
		}
		points = points.Given(centers.Is(found))
	}
	return found, nil
})

// Edge is a link between pages.
type Edge struct{ Src, Dst int }

// Page is a node of the graph.
type Page struct {
	Rank  float64
	Links []int
}

var links = data.MapReduce("links",
	func(_ context.Context, e Edge, emit func(int, int)) error { emit(e.Src, e.Dst); return nil },
	func(_ context.Context, _ int, to iter.Seq[int]) (Page, error) {
		return Page{1, slices.Collect(to)}, nil
	})

var rank = data.MapReduce("rank", func(_ context.Context, r data.Row[int, Page], emit func(int, Page)) error {
	emit(r.Key, Page{Links: r.Value.Links})
	for _, to := range r.Value.Links {
		emit(to, Page{Rank: r.Value.Rank / float64(len(r.Value.Links))})
	}
	return nil
}, func(_ context.Context, _ int, parts iter.Seq[Page]) (p Page, _ error) {
	for part := range parts {
		p = Page{p.Rank + part.Rank, append(p.Links, part.Links...)}
	}
	return Page{0.15 + 0.85*p.Rank, p.Links}, nil
})

// PageRank runs three rounds in one graph.
var PageRank = sdk.NewWorkflow("pagerank", func(edges sdk.Ref[data.Source[Edge]]) sdk.Ref[data.Table[int, Page]] {
	pages := sdk.Then(edges, links)
	for range 3 {
		pages = sdk.Then(data.From(pages), rank)
	}
	return pages
})
