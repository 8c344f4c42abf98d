package sdk

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// refusingProxy answers every request with its status, without waiting for the end of a stream.
type refusingProxy struct {
	status   int
	requests atomic.Int64
}

func (p *refusingProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	p.requests.Add(1)
	if r.Body != nil {
		_ = r.Body.Close()
	}
	return &http.Response{StatusCode: p.status, Body: http.NoBody, Request: r}, nil
}

// A rate limit that counts denied requests stays exceeded for as long as the workers retry quickly.
func TestWorker_ReconnectsMoreSlowlyWhileAProxyRefuses(t *testing.T) {
	for status, most := range map[int]int64{http.StatusBadGateway: 150, http.StatusTooManyRequests: 25} {
		synctest.Test(t, func(t *testing.T) {
			proxy := &refusingProxy{status: status}
			client, err := NewClient(ClientConfig{HTTPClient: &http.Client{Transport: proxy}})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			worker := NewWorker(client, WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
			worker.Register(NewTask("t", func(context.Context, int) (int, error) { return 0, nil }))
			go func() { _ = worker.Run(t.Context()) }()

			time.Sleep(20 * time.Second)
			proxy.requests.Store(0)
			time.Sleep(30 * time.Second)
			if got := proxy.requests.Load(); got == 0 || got > most {
				t.Errorf("status %d: %d requests in 30 s, want 1 to %d", status, got, most)
			}
		})
	}
}
