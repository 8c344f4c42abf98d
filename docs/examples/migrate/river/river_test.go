//go:build full

package river

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestWelcome_IsDelayedAndUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := sdktest.NewCluster(t, 1).Client()
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan error, 1)
		go func() { stopped <- work(ctx, client) }()

		start, ann := time.Now(), Signup{Email: "ann@example.org"}
		first, err := enqueue(ctx, client, ann)
		if err != nil {
			t.Fatal(err)
		}
		if second, err := enqueue(ctx, client, ann); err != nil || second.ID() != first.ID() {
			t.Errorf("the duplicate did not return the first job: %v", err)
		}
		if got, err := first.Await(ctx); got != "sent to ann@example.org" || err != nil || time.Since(start) < time.Hour {
			t.Errorf("got %q, %v after %v", got, err, time.Since(start))
		}
		stop()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
