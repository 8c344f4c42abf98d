package main

import (
	"context"

	"github.com/fanfold/fanfold/sdk/data"
)

// Item is a line of an order. Its price is in cents, and its discount in percent.
type Item struct {
	Ord, Qty, Price, Disc int
	Flag, Status, Ship    string
}

// TeraSort sorts lines by their first ten bytes, into files.
var TeraSort = data.Sort("terasort", func(_ context.Context, line string, emit func(string, string)) error {
	emit(line[:10], line[11:])
	return nil
}).Written(data.AsLines)

// LargeItems filters rows, and converts them to JSON Lines.
var LargeItems = data.Map("large-items", func(_ context.Context, i Item, emit func(Item)) error {
	if i.Qty > 45 {
		emit(i)
	}
	return nil
}).Written(data.AsJSONLines)
