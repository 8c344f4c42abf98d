package outbox_test

import (
	"context"
	"errors"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// The tests with a database are in docs/examples/shop/integration.
type countingTx struct{ rows int }

func (tx *countingTx) Rollback(context.Context) error { return nil }

func (tx *countingTx) Exec(context.Context, string, ...any) (int, error) {
	tx.rows++
	return 0, nil
}

func TestEnqueue_RejectsAKeyThatPromisesAnOrder(t *testing.T) {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{"node:1"}, Dialer: pipenet.New().Dialer("client")})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	box, err := outbox.New(client, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	book := sdk.Declare[int, int]("book")
	for _, c := range []struct {
		key  sdk.UniqueConfig
		err  error
		rows int
	}{
		{key: sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait}, err: sdk.ErrInvalid},
		{key: sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait, SharedScope: "accounts"}, rows: 1},
		{key: sdk.UniqueConfig{Key: "k", OnConflict: sdk.Reject}, rows: 1},
	} {
		var tx countingTx
		if _, err := outbox.EnqueuePgx(t.Context(), box, &tx, book, 1, sdk.Unique(c.key)); !errors.Is(err, c.err) {
			t.Errorf("%+v: got the error %v, want %v", c.key, err, c.err)
		}
		if tx.rows != c.rows {
			t.Errorf("%+v: got %d rows, want %d", c.key, tx.rows, c.rows)
		}
	}
}
