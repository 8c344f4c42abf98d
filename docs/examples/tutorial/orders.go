package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

var list = sdk.NewTask("list", func(_ context.Context, pattern string) ([]string, error) {
	return filepath.Glob(pattern)
})

var count = sdk.NewTask("count", func(_ context.Context, path string) (int, error) {
	time.Sleep(time.Second) // slow enough to watch
	text, err := os.ReadFile(path)
	return len(strings.Fields(string(text))), err
})

var sum = sdk.NewTask("sum", func(_ context.Context, counts []int) (total int, _ error) {
	for _, n := range counts {
		total += n
	}
	return total, nil
})

var wordCount = sdk.NewWorkflow("wordcount", func(pattern sdk.Ref[string]) sdk.Ref[int] {
	paths := sdk.Then(pattern, list) // one task
	counts := sdk.Each(paths, count) // map: one task per file
	return sdk.Fold(counts, sum)     // reduce
})
