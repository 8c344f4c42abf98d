// Package sampleshop is the workload of `fanfold dev --sample`: a small shop with steady traffic,
// and five incidents to find in the dashboard. A queue has no workers, a tenant is throttled, a
// deploy breaks a task, a worker is stuck, and a map-reduce is skewed. The first is permanent; the
// others resolve themselves and recur.
package sampleshop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	// cycle is how often the incidents recur.
	cycle = 5 * time.Minute
	// The bad deploy comes deployAfter into each cycle, and is rolled back after brokenFor.
	deployAfter, brokenFor = 15 * time.Second, 2 * time.Minute
)

// retain expires finished jobs, so that the state stays small if the sample runs for days.
var retain = sdk.Retain(time.Hour)

type shop struct{ client *sdk.Client }

// Run runs the workers and the traffic until ctx is done.
func Run(ctx context.Context, addresses []string) error {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer client.Close()
	s := shop{client}
	g, running := errgroup.WithContext(ctx)
	// This handler simulates a stuck worker: it ignores the attempt's context, and therefore its
	// timeout.
	hang := render.Bind(func(_ context.Context, name string) (string, error) {
		if name == "annual" {
			return name, sleep(running, 3*time.Minute)
		}
		return name, simulateWork(running, time.Second/2)
	})
	for _, part := range []func(context.Context) error{
		s.worker("shop-1", "", map[string]int{"orders": 4, "mail": 4}, checkout, refund, sendMail),
		s.worker("shop-2", "", map[string]int{"orders": 4, "mail": 4}, checkout, refund, sendMail),
		s.worker("reports-1", "", map[string]int{"reports": 2}, hang),
		s.worker("analytics-1", "", map[string]int{"analytics": 4}, visits),
		s.deploys, s.traffic, s.incidents,
	} {
		g.Go(func() error { return part(running) })
	}
	if err := g.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

func (s shop) worker(name, version string, queues map[string]int, units ...sdk.Registrable) func(context.Context) error {
	return func(ctx context.Context) error {
		w := sdk.NewWorker(s.client, sdk.WorkerConfig{
			Name: name, Version: version, Queues: queues,
			DrainTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
		})
		w.Register(units...)
		return w.Run(ctx)
	}
}

// deploys keeps replacing the image worker with a new version. Every other version is broken.
func (s shop) deploys(ctx context.Context) error {
	for n := 1; ctx.Err() == nil; n++ {
		handler, lasts := passThrough[photo](100*time.Millisecond), cycle-brokenFor
		if n == 1 {
			lasts = deployAfter
		} else if n%2 == 0 {
			handler, lasts = brokenThumbnail, brokenFor
		}
		deployed, cancel := context.WithTimeout(ctx, lasts)
		err := s.worker("images-1", fmt.Sprint("v", n), map[string]int{"images": 4}, resize, thumbnail.Bind(handler))(deployed)
		early := deployed.Err() == nil
		cancel()
		if early {
			return err
		}
	}
	return nil
}

// traffic submits a few jobs a second, at a rate that rises and falls. It ignores submit errors, so
// that it survives failovers.
func (s shop) traffic(ctx context.Context) error {
	for n := 0; ctx.Err() == nil; n++ {
		_, _ = checkout.Submit(ctx, s.client, newOrder(n), retain)
		_, _ = sendMail.Submit(ctx, s.client, newMessage(tenants[n%len(tenants)], "receipt"), retain)
		p := photo{fmt.Sprintf("uploads/%06d.jpg", rand.IntN(1_000_000)), 1280}
		_, _ = []*sdk.Task[photo, photo]{resize, thumbnail}[n%2].Submit(ctx, s.client, p, retain)
		if n%60 == 0 {
			_, _ = refund.Submit(ctx, s.client, newOrder(n), retain)
			_, _ = sendMail.Submit(ctx, s.client, newMessage(tenants[0], "reminder"), retain, sdk.RunIn(10*time.Minute))
		}
		if err := simulateWork(ctx, time.Duration(float64(time.Second)/(2+math.Sin(float64(n)/60)))); err != nil {
			return err
		}
	}
	return nil
}

// incidents triggers every incident except the bad deploy.
func (s shop) incidents(ctx context.Context) error {
	// Retry, because the node may still be starting.
	for {
		err := s.client.SetLimit(ctx, sdk.Limit{
			Scope: sdk.LimitQueue, Name: "mail", PerPartition: true,
			Kind: sdk.LimitWindow, N: 45, Period: time.Minute,
		})
		if err == nil {
			break
		}
		if sleep(ctx, time.Second) != nil {
			return err
		}
	}
	_, err := sdk.SubmitBatch(ctx, s.client, export, []string{"customers", "orders", "invoices"})
	if err := errors.Join(err, render.Schedule(ctx, s.client, "sales", sdk.Schedule{Name: "sales-report", Every: time.Minute}, retain)); err != nil {
		return err
	}
	for {
		newsletter := make([]message, 150)
		for i := range newsletter {
			newsletter[i] = newMessage("acme", "newsletter")
		}
		_, _ = sdk.SubmitBatch(ctx, s.client, sendMail, newsletter, retain)
		_, _ = render.Submit(ctx, s.client, "annual", retain)
		_, _ = visits.Submit(ctx, s.client, data.List(1, 2, 3, 4, 5, 6, 7, 8), retain)
		if err := sleep(ctx, cycle); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}
