package worker_test

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

func init() {
	worker.NewQuietWorker = func(t *testing.T) *worker.Worker {
		t.Helper()
		quiet := slog.New(slog.DiscardHandler)
		noDial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed } // for probes
		cfg := sdk.ClientConfig{Addresses: []string{"proxy.invalid:1"}, Logger: quiet, Dialer: noDial}
		client, err := sdk.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		return private.Of(sdk.NewWorker(client, sdk.WorkerConfig{Logger: quiet}))
	}
}
