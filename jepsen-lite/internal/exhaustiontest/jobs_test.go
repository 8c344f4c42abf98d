//go:build full && linux

package exhaustiontest

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"github.com/fanfold/fanfold/sdk"
)

// order is the input of a job, from which its result can be computed again.
type order struct {
	Seed   int
	Size   int    // of the result
	Filler string `json:",omitempty"`
}

// noise returns text that hardly compresses.
func noise(seed, size int) string {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], uint64(seed))
	raw := make([]byte, size*3/4)
	_, _ = rand.NewChaCha8(key).Read(raw)
	return base64.StdEncoding.EncodeToString(raw)
}

func newOrder(seed, inputSize, resultSize int) order {
	return order{Seed: seed, Size: resultSize, Filler: noise(-seed, inputSize)}
}

var produce = sdk.NewTask("produce", func(_ context.Context, o order) (string, error) {
	if o.Filler != noise(-o.Seed, len(o.Filler)) {
		return "", sdk.Permanent(fmt.Errorf("the input of order %d is damaged", o.Seed))
	}
	return noise(o.Seed, o.Size), nil
}, sdk.Retry(sdk.RetryPolicy{CrashLimit: 100})) // a starved machine loses sessions

// awaitResult waits for a job, and checks its result.
func awaitResult(ctx context.Context, job *sdk.Job[string], seed, size int) error {
	got, err := job.Await(ctx)
	if err == nil && got != noise(seed, size) {
		err = fmt.Errorf("job %s has a wrong result of %d bytes", job.ID(), len(got))
	}
	return err
}

// roundTrip submits a job, and checks its result.
func roundTrip(ctx context.Context, c *sdk.Client, o order) (*sdk.Job[string], error) {
	job, err := produce.Submit(ctx, c, o)
	if err != nil {
		return nil, err
	}
	return job, awaitResult(ctx, job, o.Seed, o.Size)
}
