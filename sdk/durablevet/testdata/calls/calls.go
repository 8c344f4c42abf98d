// Package calls has causes behind calls, and bodies that only their declarations reveal.
package calls

import (
	"context"
	"os"
	"slices"
	"time"

	"app/flows"
	"app/ids"
	"app/orders"

	"example.com/library"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func newOrder() orders.Order { return orders.New() }

func packages(ctx context.Context, client *library.Client) {
	o := newOrder() // want `pass the time in \(via newOrder → orders.New → ids.Next → time.Now at ids.go:9\)$`
	flows.Use(ctx, o)
	flows.Use(ctx, ids.Reviewed())
	flows.Use(ctx, library.NewID()) // want `via library.NewID → rand.Read`
	client.Fetch("")                // want `via library.Client.Fetch → http.Get`
	library.Do(ctx, "wrapper", func() error {
		flows.Use(ctx, 1) // want `skips the step of library.Do, and with it durable.Step`
		return nil
	})
}

func even(n int) bool { return n == 0 || odd(n-1) }

func odd(n int) bool { return even(n-1) && os.Getpid() > 1 }

type box[T any] struct{}

func (box[T]) stamp() time.Time { return time.Now() }

func apply[T any](fn func() T) T { return fn() }

var now = time.Now

func forms(ctx context.Context, names []string) {
	flows.Use(ctx, even(2))                    // want `via even → odd → os.Getpid`
	flows.Use(ctx, box[int]{}.stamp())         // want `via box.stamp`
	flows.Use(ctx, box[int].stamp(box[int]{})) // want `via box.stamp`
	flows.Use(ctx, apply[string](ids.Next))    // want `via ids.Next`
	flows.Use(ctx, now())                      // want `time.Now`
	flows.Use(ctx, slices.IndexFunc(names, func(name string) bool {
		return name == os.Getenv("NAME") // want `os.Getenv`
	}))
	stamp := func() time.Time {
		return time.Now() // want `use durable.Now\(ctx\)$`
	}
	flows.Use(ctx, stamp())
	helper(ctx) // its mistake is reported once, in helper
}

func helper(ctx context.Context) {
	flows.Use(ctx, time.Now()) // want `time.Now`
}

func body(context.Context, int) (string, error) {
	return ids.Next(), nil // want `time.Now`
}

var (
	named    = durable.Define("named", body)
	declared = durable.Declare[int, string]("declared")

	_ = declared.With(sdk.Queue("q")).Bind(func(context.Context, int) (string, error) {
		return ids.Next(), nil // want `time.Now`
	})
	_ = orders.Ship.Bind(func(context.Context, int) (string, error) {
		return ids.Next(), nil // want `time.Now`
	})
	_ = library.Define("wrapped", func() string {
		return ids.Next() // want `time.Now`
	})
)
