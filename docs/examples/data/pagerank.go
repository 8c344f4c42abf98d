package main

import (
	"cmp"
	"context"
	"fmt"
	"go/parser"
	"go/token"
	"io"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Page is a node of the graph: how important it is, and what it links to.
type Page struct {
	Rank  float64  `json:"rank"`
	Links []string `json:"links,omitempty"`
}

// graph creates a page for each directory of Go code, with links to the packages that it imports.
var graph = data.MapReduce("graph",
	func(ctx context.Context, file data.File, emit func(string, string)) error {
		text, err := file.Bytes(ctx)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file.Path, text, parser.ImportsOnly)
		if err != nil {
			return nil // the compiler's test data has deliberate syntax errors
		}
		_, page, _ := strings.Cut(filepath.ToSlash(filepath.Dir(file.Path)), "/src/")
		for _, spec := range parsed.Imports {
			if to, err := strconv.Unquote(spec.Path.Value); err == nil {
				emit(page, to)
			}
		}
		return nil
	},
	func(_ context.Context, _ string, links iter.Seq[string]) (Page, error) {
		different := map[string]bool{}
		for to := range links {
			different[to] = true
		}
		return Page{Rank: 1, Links: slices.Sorted(maps.Keys(different))}, nil
	})

// round is one iteration: it divides each page's rank among the pages that it links to.
var round = data.MapReduce("round",
	func(_ context.Context, row data.Row[string, Page], emit func(string, Page)) error {
		emit(row.Key, Page{Links: row.Value.Links})
		for _, to := range row.Value.Links {
			emit(to, Page{Rank: row.Value.Rank / float64(len(row.Value.Links))})
		}
		return nil
	},
	func(_ context.Context, _ string, parts iter.Seq[Page]) (p Page, _ error) {
		for part := range parts {
			p.Rank += part.Rank
			p.Links = append(p.Links, part.Links...)
		}
		p.Rank = 0.15 + 0.85*p.Rank
		return p, nil
	})

// PageRank runs ten rounds in one job. A MapReduce can be a step of a workflow.
var PageRank = sdk.NewWorkflow("pagerank", func(files sdk.Ref[data.Source[data.File]]) sdk.Ref[data.Table[string, Page]] {
	pages := sdk.Then(files, graph)
	for range 10 {
		pages = sdk.Then(data.From(pages), round)
	}
	return pages
})

func printRanks(ctx context.Context, out io.Writer, pages data.Table[string, Page], n int) error {
	top, err := pages.Top(ctx, n, func(a, b Page) int { return cmp.Compare(a.Rank, b.Rank) })
	for _, row := range top {
		fmt.Fprintf(out, "%8.2f %s\n", row.Value.Rank, row.Key)
	}
	return err
}
