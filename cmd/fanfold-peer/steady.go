package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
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
)

// steady is W8. Clients submit single tasks as fast as they finish. The measurement starts when the
// first job expires.
func steady(ctx context.Context, p *peer) (line, error) {
	unfinished := make(chan struct{}, steadyBacklog)
	task := sdk.NewTask("peer.steady", func(context.Context, Task) (OK, error) {
		time.Sleep(steadyTaskTime)
		select {
		case <-unfinished:
		default: // a task has run twice
		}
		return OK{true}, nil
	})
	stop := p.workOn(ctx, steadySlots, task)
	measured := make(chan struct{})
	var clients errgroup.Group
	for range steadyClients {
		clients.Go(func() error {
			for {
				select {
				case <-measured:
					return nil
				case unfinished <- struct{}{}:
				}
				if _, err := task.Submit(ctx, p.client, randomPayload(), sdk.Retain(steadyRetention)); err != nil {
					return err
				}
			}
		})
	}
	time.Sleep(steadyRetention)
	rate, err := p.successRate(ctx, steadySpan)
	close(measured)
	return line{"steady_per_s": rounded(rate), "slots": steadySlots}, errors.Join(err, clients.Wait(), stop())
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
