package main

import (
	"cmp"
	"context"
	"iter"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Event is a user's click, at a time in seconds.
type Event struct{ User, At int }

// Session is a series of clicks.
type Session struct{ Start, End, Clicks int }

func add(a, b int) int { return a + b }

func sum[K any](_ context.Context, _ K, values iter.Seq[int]) (n int, _ error) {
	for v := range values {
		n += v
	}
	return n, nil
}

// Distinct lists the users.
var Distinct = data.MapReduce("distinct",
	func(_ context.Context, e Event, emit func(int, struct{})) error { emit(e.User, struct{}{}); return nil },
	func(context.Context, int, iter.Seq[struct{}]) (struct{}, error) { return struct{}{}, nil },
).Combine(func(a, _ struct{}) struct{} { return a })

var clicks = data.MapReduce("clicks", func(_ context.Context, e Event, emit func(int, int)) error {
	emit(e.User, 1)
	return nil
}, sum).Combine(add)

var topTen = sdk.NewTask("top-ten", func(ctx context.Context, t data.Table[int, int]) ([]data.Row[int, int], error) {
	return t.Top(ctx, 10, cmp.Compare)
})

// TopUsers returns the ten users with the most clicks.
var TopUsers = sdk.NewWorkflow("top-users", func(events sdk.Ref[data.Source[Event]]) sdk.Ref[[]data.Row[int, int]] {
	return sdk.Then(sdk.Then(events, clicks), topTen)
})

var countValues = data.MapReduce("count-values", func(_ context.Context, r data.Row[int, int], emit func(int, int)) error {
	emit(r.Value, 1)
	return nil
}, sum)

// Histogram counts the users who have each number of clicks.
var Histogram = sdk.NewWorkflow("histogram", func(events sdk.Ref[data.Source[Event]]) sdk.Ref[data.Table[int, int]] {
	return sdk.Then(data.From(sdk.Then(events, clicks)), countValues)
})

// HotKey sends all lines to one reducer, which streams them.
var HotKey = data.MapReduce("hot-key",
	func(_ context.Context, line string, emit func(int, string)) error { emit(0, line); return nil },
	func(_ context.Context, _ int, lines iter.Seq[string]) (size int, _ error) {
		for line := range lines {
			size += len(line)
		}
		return size, nil
	})

// Sessions divides each user's clicks at pauses of over 30 minutes.
var Sessions = data.OrderValues(data.Group("sessions",
	func(_ context.Context, e Event, emit func(int, Event)) error { emit(e.User, e); return nil },
	func(_ context.Context, _ int, events iter.Seq[Event], emit func(Session)) error {
		var s Session
		for e := range events {
			if s.Clicks > 0 && e.At-s.End > 1800 {
				emit(s)
				s.Clicks = 0
			}
			if s.Clicks == 0 {
				s.Start = e.At
			}
			s.End, s.Clicks = e.At, s.Clicks+1
		}
		emit(s)
		return nil
	}), func(e Event) int { return e.At })
