//go:build full && unix

package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// startReferenceWorker serves the task verbatim, which returns its input byte for byte, and the
// task decline. With it, a scenario about a client does not depend on the driver's worker.
func (w *world) startReferenceWorker() {
	worker := sdk.NewWorker(w.api, sdk.WorkerConfig{Logger: slog.New(slog.DiscardHandler), DrainTimeout: time.Second})
	worker.Register(
		sdk.NewTask(w.prefix+".verbatim", func(_ context.Context, in json.RawMessage) (json.RawMessage, error) { return in, nil }),
		sdk.NewTask(w.prefix+".decline", func(_ context.Context, limit int) (int, error) { return 0, sdk.Permanent(&declined{limit}) }))
	var running sync.WaitGroup
	running.Go(func() {
		if err := worker.Run(w.ctx); err != nil {
			w.cancel(err)
		}
	})
	w.Cleanup(running.Wait)
}

func numbers(n int) (all []json.RawMessage) {
	for i := range n {
		all = append(all, json.RawMessage(fmt.Sprint(i)))
	}
	return all
}

func clientCalls(w *world) {
	w.startReferenceWorker()
	c, task := w.startClient(), w.prefix+".verbatim"
	c.wantResult(c.submit("verbatim", `{"a":[1,"b"]}`), `{"a":[1,"b"]}`)
	c.wantResult(c.submit("verbatim", largeText), largeText)

	keyed := request{Op: "submit", Task: task, Input: json.RawMessage("1"), Key: "order-7"}
	if first, second := c.call(keyed).ID, c.call(keyed).ID; first != second {
		w.Errorf("one key has created the jobs %s and %s", first, second)
	}
	keyed.Input = json.RawMessage("2")
	c.wantError(keyed, "CONFLICT")

	const count = 1100 // more than one request may hold
	ids := c.call(request{Op: "bulk", Task: task, Inputs: numbers(count)}).IDs
	if len(ids) != count {
		w.Fatalf("%d IDs for %d inputs", len(ids), count)
	}
	for i := 0; i < count; i += 157 {
		w.wantResult(ids[i], fmt.Sprint(i))
	}

	e := c.wantError(request{Op: "result", ID: c.submit("decline", "500")}, "JOB_FAILED")
	if e.Type != "card_declined" || !sameJSON(`{"limit":500}`, string(e.Details)) {
		w.Errorf("the job's error is %s", marshal(e))
	}
	unserved := c.submit("unserved", "null")
	c.call(request{Op: "cancel", ID: unserved})
	c.wantError(request{Op: "result", ID: unserved}, "JOB_CANCELED")
	c.wantError(request{Op: "result", ID: sdk.NewJobID()}, "NOT_FOUND")
	c.wantError(request{Op: "submit", Task: "no spaces", Input: json.RawMessage("1")}, "INVALID")

	c.mayExit.Store(true)
	w.must(c.stdin.Close())
	c.wantExit(0)
}
