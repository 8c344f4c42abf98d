package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

// The other systems' clients have the same values.
const (
	steadyClients   = 256
	steadySlots     = 1000
	steadyBacklog   = 1500
	steadyTaskTime  = 20 * time.Millisecond
	steadyRetention = 20 * time.Second
	steadySpan      = 30 * time.Second

	fleetWorkers   = 125 // they have steadySlots in total
	fleetRetention = 10 * time.Second
	fleetSpan      = 15 * time.Second
)

// steadyLoad submits single tasks as fast as they finish. The measurement starts when the first job
// expires.
type steadyLoad struct {
	clients   []*sdk.Client // each element has one submission in flight
	workers   []*sdk.Client // each element has one worker
	retention time.Duration
	span      time.Duration
}

// steady is W8, in which all callers and one worker share a client.
func steady(ctx context.Context, p *peer) (line, error) {
	shared := []*sdk.Client{p.client}
	load := steadyLoad{slices.Repeat(shared, steadyClients), shared, steadyRetention, steadySpan}
	rate, err := load.run(ctx, p)
	return line{"steady_per_s": rounded(rate), "slots": steadySlots}, err
}

// fleet is W9, in which each caller and each worker has a client, as separate processes do.
func fleet(ctx context.Context, p *peer) (line, error) {
	var all []*sdk.Client
	for range steadyClients + fleetWorkers {
		client, err := sdk.NewClient(p.config)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		all = append(all, client)
	}
	load := steadyLoad{all[:steadyClients], all[steadyClients:], fleetRetention, fleetSpan}
	rate, err := load.run(ctx, p)
	return line{"fleet_per_s": rounded(rate), "slots": steadySlots}, err
}

// run returns the jobs that succeed per second.
func (s steadyLoad) run(ctx context.Context, p *peer) (float64, error) {
	unfinished := make(chan struct{}, steadyBacklog)
	task := sdk.NewTask("peer.steady", func(context.Context, Task) (OK, error) {
		time.Sleep(steadyTaskTime)
		select {
		case <-unfinished:
		default: // a task has run twice
		}
		return OK{true}, nil
	})
	var stops []func() error
	for _, client := range s.workers {
		stops = append(stops, workOn(ctx, client, steadySlots/len(s.workers), task))
	}
	measured := make(chan struct{})
	var clients errgroup.Group
	for _, client := range s.clients {
		clients.Go(func() error {
			for {
				select {
				case <-measured:
					return nil
				case unfinished <- struct{}{}:
				}
				if _, err := task.Submit(ctx, client, randomPayload(), sdk.Retain(s.retention)); err != nil {
					return err
				}
			}
		})
	}
	time.Sleep(s.retention)
	rate, err := p.successRate(ctx, s.span)
	close(measured)
	err = errors.Join(err, clients.Wait())
	var stopping errgroup.Group
	for _, stop := range stops {
		stopping.Go(stop)
	}
	return rate, errors.Join(err, stopping.Wait())
}

// successRate returns how many jobs succeed per second in the next span.
func (p *peer) successRate(ctx context.Context, span time.Duration) (float64, error) {
	before, err := p.succeeded(ctx)
	if err != nil {
		return 0, err
	}
	started := time.Now()
	time.Sleep(span)
	after, err := p.succeeded(ctx)
	return float64(after-before) / time.Since(started).Seconds(), err
}

// randomPayload returns about 1 KB of JSON that does not compress.
func randomPayload() Task {
	var random [720]byte
	rand.Read(random[:])
	return Task{Kind: "steady", Pad: base64.StdEncoding.EncodeToString(random[:])}
}
