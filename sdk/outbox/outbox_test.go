package outbox_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// The tests with a database are in docs/examples/shop/integration.
type discardTx struct{}

func (discardTx) Exec(context.Context, string, ...any) (int, error) { return 0, nil }
func (discardTx) Rollback(context.Context) error                    { return nil }

func TestEnqueue_WarnsOnceThatAKeyHasNoOrder(t *testing.T) {
	var log strings.Builder
	client, err := sdk.NewClient(sdk.ClientConfig{
		Addresses: []string{"node:1"}, Dialer: pipenet.New().Dialer("client"),
		Namespace: sdk.NewJobID(), Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	box, err := outbox.New(client, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	book := sdk.Declare[int, int]("book")
	for i, policy := range []sdk.OnConflict{sdk.Reject, sdk.Wait, sdk.Wait} {
		key := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: policy})
		if _, err := outbox.EnqueuePgx(t.Context(), box, discardTx{}, book, i, key); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(log.String(), "keeps no order"); got != min(i, 1) {
			t.Errorf("%d warnings after job %d", got, i)
		}
	}
}
