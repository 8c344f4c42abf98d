//go:build full

package canaryclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestJudge_BlamesAWaitOnlyWhileItsRouteWorks(t *testing.T) {
	const (
		never = time.Hour
		end   = 2 * time.Minute // of the run
	)
	for _, c := range []struct {
		name                string
		returnsAt           time.Duration
		downFrom, downUntil time.Duration // fresh calls stall in between
		want                outcome
	}{
		{name: "returns at once", want: returned},
		{name: "returns just in time", returnsAt: freshEvery + HungAfter - time.Second, want: returned},
		{name: "returns too late", returnsAt: freshEvery + HungAfter + time.Second, want: hung},
		{name: "never returns", returnsAt: never, want: hung},
		{name: "the route stays down", returnsAt: never, downUntil: never, want: undecided},
		{name: "returns with its route", returnsAt: 70 * time.Second, downUntil: time.Minute, want: returned},
		{name: "stays open after its route is back", returnsAt: never, downUntil: time.Minute, want: hung},
		{
			name:      "a later fault resets the time",
			returnsAt: 70 * time.Second, downFrom: 5 * time.Second, downUntil: time.Minute, want: returned,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), end)
				defer cancel()
				open, done := context.WithTimeout(ctx, c.returnsAt)
				defer done()
				got := judge(ctx, open, func(ctx context.Context) error {
					if now := time.Since(began); now >= c.downFrom && now < c.downUntil {
						<-ctx.Done()
					}
					return ctx.Err()
				})
				if got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		})
	}
}
