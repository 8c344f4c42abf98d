package kernel_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// wantStream compares the events of job a, and returns the cursor after them.
func wantStream(t *testing.T, h *fsmtest.Harness, q stream.Query, want string) string {
	t.Helper()
	p, err := stream.Read(h.M.Stored(), fsmtest.JobID("a"), q)
	got := ""
	for _, e := range p.Events {
		got += string(e.Values)
		if e.Withdrawn != nil {
			got += fmt.Sprint("-", e.Withdrawn)
		}
	}
	if r, ok := errors.AsType[*refusal.Refusal](err); ok {
		got = r.Subcode
	} else if err != nil {
		t.Fatal(err)
	}
	if got+p.End != want {
		t.Errorf("the stream has %.200q, want %.200q", got+p.End, want)
	}
	return p.Cursor
}

func startStreaming(t *testing.T, h *fsmtest.Harness) txn.Grant {
	return h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.Submit("a", fsmtest.Chain(t, 1), "1")).Grants[0]
}

func TestStream_TakesEachAppendOnceAndOnlyUnderItsLease(t *testing.T) {
	h := atLatestVersion(t)
	first := startStreaming(t, h)
	h.Accepted(h.Apply(fsmtest.Append(first, 1, "a"), fsmtest.Append(first, 2, "b"), fsmtest.Append(first, 1, "a")))
	h.Refused(fsmtest.Append(first, 4, "gap"), refusal.CodeConflict)
	after := stream.Query{Cursor: wantStream(t, h, stream.Query{}, "ab")}
	wantStream(t, h, stream.Query{Name: "other"}, "")

	second := h.Apply(fsmtest.Release(first)).Grants[0]
	h.Refused(fsmtest.Append(first, 3, "late"), refusal.CodeStale)
	h.Apply(fsmtest.Append(second, 1, "c"), fsmtest.Cancel(first.Task.Job))
	h.Refused(fsmtest.Append(second, 2, "late"), refusal.CodeCanceled)
	h.Reopen()
	wantStream(t, h, after, "-[1 2]cCANCELED")

	h.Apply(fsmtest.Release(second), fsmtest.Purge(first.Task.Job))
	if n := h.Count(record.TagData); n > 0 {
		t.Errorf("%d keys are left of the job", n)
	}
	h.Now++
	reused := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), "1")).Grants[0]
	wantStream(t, h, after, subcode.CursorExpired)
	h.Apply(fsmtest.Append(reused, 1, "x", "y", "z"))
	wantStream(t, h, after, subcode.CursorExpired)
	h.Replay(100)
}

func TestStream_TailIsOnePage(t *testing.T) {
	h := atLatestVersion(t)
	g := startStreaming(t, h)
	large := string(make([]byte, stream.MaxAppendBytes))
	h.Refused(fsmtest.Append(g, 1, large, "a"), refusal.CodeTooLarge)
	h.Apply(fsmtest.Append(g, 1, large), fsmtest.Append(g, 2, "a", "b"), fsmtest.Complete(g, "1"))
	wantStream(t, h, stream.Query{}, large)
	wantStream(t, h, stream.Query{Tail: true}, "abSUCCESS")
}

func TestStream_TheFirstSpeculativeAttemptToAppendWins(t *testing.T) {
	h, first, second := slowItem(t, dag.Options{})
	h.Apply(fsmtest.Append(second, 1, "copy"))
	h.Refused(fsmtest.Append(first, 1, "original"), refusal.CodeCanceled)
	wantStream(t, h, stream.Query{}, "copy")
}
