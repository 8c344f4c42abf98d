package sampleshop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

type (
	order struct {
		ID       int    `json:"id"`
		Customer string `json:"customer"`
		Items    []item `json:"items"`
	}
	item struct {
		SKU   string `json:"sku"`
		Count int    `json:"count"`
		Cents int    `json:"cents"`
	}
	message struct {
		Tenant   string `json:"tenant"`
		To       string `json:"to"`
		Template string `json:"template"`
	}
	photo struct {
		Path  string `json:"path"`
		Width int    `json:"width"`
	}
)

// simulateWork sleeps for a random time with mean usual and an exponential tail, like real work.
func simulateWork(ctx context.Context, usual time.Duration) error {
	return sleep(ctx, time.Duration(float64(usual)*(.6+.4*rand.ExpFloat64())))
}

// passThrough returns a handler that simulates work and returns its input.
func passThrough[T any](usual time.Duration) sdk.Func[T, T] {
	return func(ctx context.Context, in T) (T, error) { return in, simulateWork(ctx, usual) }
}

var (
	reserve = sdk.NewTask("orders.reserve", passThrough[order](60*time.Millisecond))
	release = sdk.NewTask("orders.release", passThrough[sdk.Undo[order, order]](2*time.Second))
	ship    = sdk.NewTask("orders.ship", passThrough[order](150*time.Millisecond))
	charge  = sdk.NewTask("orders.charge", func(ctx context.Context, o order) (order, error) {
		switch {
		case o.ID%97 == 10:
			return o, sdk.NoEffect(fmt.Errorf("the card of order %d was declined", o.ID))
		case o.ID%31 == 5 && sdk.Info(ctx).Attempt == 1:
			return o, errors.New("payment gateway: 503 Service Unavailable")
		}
		return o, simulateWork(ctx, 300*time.Millisecond)
	}, sdk.Retry(sdk.RetryPolicy{First: 20 * time.Second}))

	checkout = sdk.NewWorkflow("checkout", func(o sdk.Ref[order]) sdk.Ref[order] {
		reserved := sdk.Then(o, sdk.WithUndo(reserve, release))
		return sdk.Then(sdk.Then(reserved, charge), ship)
	}, sdk.Queue("orders"))

	approved = sdk.NewSignal[bool]("approved")
	refund   = sdk.NewWorkflow("refund", func(o sdk.Ref[order]) sdk.Ref[sdk.Received[bool]] {
		return sdk.AwaitSignal(sdk.Then(o, reserve), approved, sdk.Within(15*time.Minute))
	}, sdk.Queue("orders"))

	sendMail = sdk.NewTask("mail.send", passThrough[message](120*time.Millisecond), sdk.Queue("mail"), sdk.PartitionBy("/tenant"))

	resize    = sdk.NewTask("images.resize", passThrough[photo](400*time.Millisecond), sdk.Queue("images"))
	thumbnail = sdk.Declare[photo, photo]("images.thumbnail", sdk.Queue("images"),
		sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5, First: 15 * time.Second}))

	render = sdk.Declare[string, string]("reports.render", sdk.Queue("reports"), sdk.Timeout(3*time.Second), sdk.NoRetry())

	// export has no worker.
	export = sdk.Declare[string, string]("exports.csv", sdk.Queue("exports"))
)

// visits is skewed: most of its records have the same key, and it has no combiner.
var visits = data.MapReduce("visits",
	func(ctx context.Context, day int, emit func(string, int)) error {
		for i := range 2000 {
			page := "/"
			if i%5 == 0 {
				page = fmt.Sprintf("/products/%d", i%200)
			}
			emit(page, day)
		}
		return simulateWork(ctx, 200*time.Millisecond)
	},
	func(ctx context.Context, _ string, days iter.Seq[int]) (n int, _ error) {
		for range days {
			n++
		}
		return n, sleep(ctx, time.Duration(n)*10*time.Millisecond)
	}, sdk.Queue("analytics")).Partitions(8)

func brokenThumbnail(ctx context.Context, p photo) (photo, error) {
	return p, cmp.Or(simulateWork(ctx, 20*time.Millisecond), fmt.Errorf("cannot decode %q: unknown color profile", p.Path))
}

var tenants = []string{"globex", "initech", "umbrella", "hooli", "soylent", "stark"}

func newOrder(n int) order {
	o := order{ID: 1000 + n, Customer: tenants[rand.IntN(len(tenants))]}
	for range 1 + rand.IntN(3) {
		o.Items = append(o.Items, item{fmt.Sprintf("SKU-%04d", rand.IntN(10_000)), 1 + rand.IntN(3), 99 + 100*rand.IntN(80)})
	}
	return o
}

func newMessage(tenant, template string) message {
	return message{tenant, fmt.Sprintf("user%d@%s.example", rand.IntN(1000), tenant), template}
}
