package durable_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestReplay_DoesNotDependOnTheGoRelease(t *testing.T) {
	// These are the inputs that release 0.4 sent with Go 1.26 and with Go 1.27.
	for _, recorded := range []string{`"\\ufffd caf\ufffd"`, `"\\ufffd caf�"`} {
		inWorld(t, func(w *world) {
			echo := sdk.NewTask("echo", func(context.Context, string) (int, error) { return 0, nil })
			older := release(func(ctx context.Context) {
				_, _ = durable.Call(ctx, sdk.Declare[json.RawMessage, int]("echo"), json.RawMessage(recorded))
			})
			worker := w.serve(older, echo)
			job := submit(w, older, 0)
			time.Sleep(time.Minute)
			w.must(worker.Stop())
			w.serve(release(func(ctx context.Context) { _, _ = durable.Call(ctx, echo, `\ufffd `+"café"[:4]) }))
			w.send(job.ID(), 9)
			wantResult(w, job, 9)
		})
	}
}

// The hash is that of release 0.4, built with Go 1.26.
func TestGraph_DoesNotDependOnTheGoRelease(t *testing.T) {
	type order struct {
		Kind   string      `json:"größe"`
		Amount json.Number `json:",string"`
		Extra  json.RawMessage
		Due    time.Time `json:",omitzero"`
		Share  float64
	}
	const text = "<é\xc3\u2028\U0001fa89"
	a, b := sdk.Declare[order, int]("a"), sdk.Declare[order, int]("b")
	w := sdk.NewWorkflow("w", func(in sdk.Ref[order]) sdk.Ref[sdk.Pair[int, int]] {
		fixed := sdk.Const(in, order{Kind: text, Amount: "1.0", Extra: []byte(`[ "` + text + `" ]`), Share: 1e-7})
		return sdk.Zip(
			sdk.Switch(sdk.Pick(in, func(o *order) *string { return &o.Kind }), fixed, a, sdk.On(text, b)),
			sdk.Switch(sdk.Pick(in, func(o *order) *json.Number { return &o.Amount }), in, a, sdk.On(json.Number("1"), b)))
	})
	if got, want := fmt.Sprintf("%.8x", sha256.Sum256(w.Graph())), "72b75312e16b671b"; got != want {
		t.Errorf("the graph has the hash %s, want %s:\n%q", got, want, w.Graph())
	}
}
