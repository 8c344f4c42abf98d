package main

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Lines sorts whole lines. To sort by a field, emit it as the key and the line as the value.
var Lines = data.Sort("lines", func(_ context.Context, line string, emit func(string, struct{})) error {
	emit(line, struct{}{})
	return nil
})

// SortedFiles sorts lines into files, without waiting for a slow machine.
var SortedFiles = data.Sort("sorted", func(_ context.Context, line string, emit func(string, string)) error {
	emit(line, line)
	return nil
}, sdk.CopySlow()).Partitions(16).WrittenRows(data.AsLines)
