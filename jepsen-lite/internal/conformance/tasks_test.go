//go:build full && unix

package conformance

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// A handler gets its input and the facts about its attempt, and a worker fills exactly its slots.
func results(w *world) {
	w.startWorker()
	info := w.act(action{Do: "info"}, sdk.Header("tenant", "größe"))
	key := info.id + "/" + w.prefix + ".act/0"
	w.wantResult(info.id, marshal(map[string]any{"job": info.id, "attempt": 1, "key": key, "headers": map[string]string{"tenant": "größe"}}))
	info.wantOneRun()

	var held []*actJob
	for range slots {
		held = append(held, w.started("hold"))
	}
	extra := w.act(action{Do: "hold"})
	time.Sleep(300 * time.Millisecond) // a worker that exceeds its slots gets the chance to show it
	extra.wantEvents()
	for _, j := range append(held, extra) {
		j.finish()
		j.wantEvents("start")
	}
}

func taskErrors(w *world) {
	w.startWorker()
	const message = "no \"ink\" in\nthe café's printer"
	flaky := w.act(action{Do: "fail", N: 2, Text: message}, attempts(3))
	w.wantResult(flaky.id, "3")
	flaky.wantAttempts("ERROR", "ERROR", "SUCCESS")

	failing := w.act(action{Do: "fail", N: 9, Text: message}, attempts(2))
	if e := w.wantFailure(failing.id); e.Message != message || e.Type == "" {
		w.Errorf("the error has the type %q and the message %q", e.Type, e.Message)
	}
	failing.wantEvents("start", "start")
	if !w.driver.has(errorOptions) {
		return
	}

	permanent := w.act(action{Do: "permanent", Text: message}, attempts(3))
	if e := w.wantFailure(permanent.id); e.Message != message {
		w.Errorf("the permanent error has the message %q", e.Message)
	}
	permanent.wantEvents("start")

	declared := w.act(action{Do: "declared", N: 500})
	if e := w.wantFailure(declared.id); e.Type != "card_declined" || marshal(e.Details) != `{"limit":500}` {
		w.Errorf("the declared error has the type %q and the details %v", e.Type, e.Details)
	}
}

// Both errors end the retries, but only NoEffect skips the compensation. So does an input that does
// not decode.
func noEffect(w *world) {
	w.startWorker()
	paired := sdk.WithUndo(
		sdk.Declare[json.RawMessage, any](w.prefix+".act"),
		sdk.Declare[sdk.Undo[json.RawMessage, any], any](w.prefix+".echo"),
	).With(sdk.UndoUncertain())
	wantUndo := func(input, want string) {
		job, err := paired.Submit(w.limited(), w.api, json.RawMessage(input), attempts(3))
		w.must(err)
		if got := w.wantFailure(job.ID()).Undo; got != want {
			w.Errorf("the compensation after %s has the state %q, want %q", input, got, want)
		}
		(&actJob{w: w, id: job.ID(), name: input}).wantAttempts("ERROR")
	}
	wantUndo(marshal(action{ID: "permanent", Do: "permanent", Text: "status 500"}), "UNDONE")
	wantUndo(marshal(action{ID: "rejected", Do: "noEffect", Text: "declined after a timeout"}), "")
	if w.driver.has(decoding) {
		wantUndo("1e999", "")
	}
}

// Whatever a handler throws or returns fails its attempt once, and does not harm the other tasks.
func oddOutcomes(w *world) {
	w.startWorker()
	neighbor := w.started("hold")
	for n := 0; ; n++ {
		odd := w.act(action{Do: "odd", N: n})
		result, failure := w.await(odd.id)
		if result == `"none"` && n >= 3 {
			break
		}
		switch {
		case failure == nil:
			w.Errorf("outcome %d has become the result %.100s", n, result)
		case failure.Message == "" && failure.Type == "":
			w.Errorf("outcome %d has become an empty error", n)
		case slices.Contains([]string{"fanfold.NotReported", "fanfold.InvalidReport", "fanfold.Released"}, failure.Type):
			w.Errorf("the cluster had to end the attempt with outcome %d: %v", n, failure)
		}
		odd.wantEvents("start")
		if n == 100 {
			w.Fatal("the driver's list of outcomes does not end")
		}
	}
	neighbor.finish()
	neighbor.wantOneRun()
}

// The worker enforces a timeout. The hard timeout would come only after the scenario has failed.
// A handler that swallows the stop and returns a result has timed out too.
func timeout(w *world) {
	w.startWorker()
	w.wantWorking() // the timeout also runs while a worker starts its processes
	slow := w.act(action{Do: "hold"}, sdk.Timeout(2*time.Second), sdk.HardTimeout(time.Hour), attempts(2))
	partial := w.act(action{Do: "swallow"}, sdk.Timeout(2*time.Second), sdk.HardTimeout(time.Hour))
	w.wantFailure(partial.id)
	partial.wantAttempts("TIMEOUT")
	w.wantFailure(slow.id)
	if w.driver.has(stopReasons) {
		slow.awaitEvents("start", "stop timeout", "start", "stop timeout")
	} else { // under /v1/ the cluster cancels the attempt too, without a reason, and may be first
		w.eventually("both runs have stopped", func() bool { return len(slow.events()) == 4 })
	}
	slow.wantAttempts("TIMEOUT", "TIMEOUT")
	w.wantWorking()
}

// Cancellation reaches the handler and frees its slot, and leaves the other tasks alone.
func cancellation(w *world) {
	w.startWorker()
	var others []*actJob
	for range slots - 1 {
		others = append(others, w.started("hold"))
	}
	canceled := w.started("hold", attempts(3))
	w.must(w.api.Cancel(w.limited(), canceled.id, "no longer needed"))
	canceled.awaitEvents("start", "stop canceled")
	w.wantWorking()
	for _, j := range others {
		j.finish()
		j.wantOneRun()
	}
	canceled.wantEvents("start", "stop canceled")
}

// These JSON strings travel in chunks, whose boundaries fall inside characters.
var (
	chunkedText = `"` + strings.Repeat("0123456é€😀.", 600<<10/17) + `"`
	largeText   = `"` + strings.Repeat("0123456é€😀.", 5<<20/17) + `"`
)

func largeValues(w *world) {
	w.startWorker()
	w.wantResult(w.submit("echo", largeText), largeText)

	oversized := w.act(action{Do: "large", N: 65 << 20})
	if e := w.wantFailure(oversized.id); !strings.Contains(e.Message, "64 MiB") && !strings.Contains(e.Message, "67108864") {
		w.Errorf("the error does not name the limit: %v", e)
	}
	oversized.wantEvents("start")
	w.wantWorking()
}

// Progress and log lines arrive while the task still runs.
func progressAndLogs(w *world) {
	w.startWorker()
	const text = "priming the café"
	j := w.act(action{Do: "report", Text: text})
	w.eventually("the job has progress and a log", func() bool {
		logged := !w.driver.has(logs) || w.hasLogLine(j.id, text)
		return logged && w.hasProgress(j.id, text)
	})
	j.finish()
}

func (w *world) hasLogLine(job, text string) bool {
	for entry, err := range w.api.Logs(w.limited(), job, sdk.LogFilter{}) {
		w.must(err)
		if entry.GetLine().GetText() == text {
			return true
		}
	}
	return false
}

func (w *world) hasProgress(job, note string) (found bool) {
	w.must(w.api.Call(w.limited(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListTasks(ctx, &apiv1.ListTasksRequest{Id: job, Namespace: w.namespace})
		found = err == nil && slices.ContainsFunc(res.Tasks, func(task *apiv1.TaskStatus) bool {
			p := task.GetProgress()
			return p.GetDone() == 1 && p.GetTotal() == 2 && p.GetNote() == note
		})
		return err
	}))
	return found
}
