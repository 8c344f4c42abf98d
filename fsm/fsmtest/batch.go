package fsmtest

import (
	"encoding/json"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/batches"
)

// NewBatch returns a batch with all three callbacks. They run the tasks "success", "complete" and
// "death".
func NewBatch(t testing.TB, name string) *fsmpb.CreateBatch {
	id := JobID(name)
	cb := func(task string) *fsmpb.BatchCallback {
		g := Build(t, task, func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: task, Input: dag.Input()})) })
		return &fsmpb.BatchCallback{Graph: dag.Encode(g), Data: []byte(`{"my":"data"}`)}
	}
	return &fsmpb.CreateBatch{
		Batch: id[:], Namespace: "default", Name: name, OnSuccess: cb("success"),
		OnComplete: cb("complete"), OnDeath: cb("death"),
	}
}

// CreateBatchCmd wraps c in a command.
func CreateBatchCmd(c *fsmpb.CreateBatch) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CreateBatch{CreateBatch: c}}
}

// CloseBatchCmd returns the command that closes the named batch.
func CloseBatchCmd(name string) *fsmpb.Command {
	id := JobID(name)
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseBatch{CloseBatch: &fsmpb.CloseBatch{Batch: id[:]}}}
}

// ReopenBatchCmd returns the command that reopens the named batch.
func ReopenBatchCmd(name string) *fsmpb.Command {
	id := JobID(name)
	return &fsmpb.Command{Kind: &fsmpb.Command_ReopenBatch{ReopenBatch: &fsmpb.ReopenBatch{Batch: id[:]}}}
}

// CancelBatchCmd returns the command that cancels the named batch.
func CancelBatchCmd(name string) *fsmpb.Command {
	id := JobID(name)
	return &fsmpb.Command{Kind: &fsmpb.Command_CancelBatch{CancelBatch: &fsmpb.CancelBatch{Batch: id[:], Reason: "test"}}}
}

// PurgeBatchCmd returns the command that purges the named batch.
func PurgeBatchCmd(name string) *fsmpb.Command {
	id := JobID(name)
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeBatch{PurgeBatch: &fsmpb.PurgeBatch{Batch: id[:]}}}
}

// Batch reads the named batch, which must exist.
func (h *Harness) Batch(name string) *batches.BatchView {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	b, err := v.Batch(JobID(name))
	if err != nil {
		h.T.Fatal(err)
	}
	return b
}

// callbacks lists the batch callbacks that the last entry dispatched, each formatted as
// "event:succeeded/failed/canceled of total".
func (h *Harness) callbacks() (all []string) {
	for _, g := range h.Last.Grants {
		if g.Kind == "t" {
			continue
		}
		var in struct {
			Event, Batch                       string
			Total, Succeeded, Failed, Canceled int
			Data                               map[string]string
		}
		if err := json.Unmarshal([]byte(h.Input(g)), &in); err != nil || in.Event != g.Kind || in.Data["my"] != "data" {
			h.T.Fatalf("callback %s with %s (%v)", g.Kind, h.Input(g), err)
		}
		all = append(all, fmt.Sprintf("%s:%d/%d/%d of %d", in.Event, in.Succeeded, in.Failed, in.Canceled, in.Total))
	}
	return all
}

// Called fails the test unless the last entry dispatched exactly the wanted batch callbacks, each
// written as "event:succeeded/failed/canceled of total".
func (h *Harness) Called(want ...string) {
	h.T.Helper()
	if got := h.callbacks(); fmt.Sprint(got) != fmt.Sprint(want) {
		h.T.Fatalf("callbacks %q, want %q", got, want)
	}
}

// newBatchGraph returns a callback graph that the workers of the random tests can run.
func newBatchGraph(t testing.TB) []byte { return dag.Encode(Chain(t, 1)) }

// Batch creates, closes, reopens, cancels or purges one of two batches.
func (s *Script) Batch(t *rapid.T) {
	name := rapid.SampledFrom([]string{"B1", "B2"}).Draw(t, "batch")
	c := NewBatch(s.H.T, name)
	for _, cb := range []*fsmpb.BatchCallback{c.OnSuccess, c.OnComplete, c.OnDeath} {
		cb.Graph = newBatchGraph(s.H.T)
	}
	if name == "B2" {
		c.ExpiresMs, c.RetainMs = 60_000_000, 500
	}
	cmd := rapid.SampledFrom([]*fsmpb.Command{
		CreateBatchCmd(c), CreateBatchCmd(c), CloseBatchCmd(name), CloseBatchCmd(name),
		ReopenBatchCmd(name), CancelBatchCmd(name), PurgeBatchCmd(name),
	}).Draw(t, "command")
	made := s.H.M.State.BatchCallbacks
	s.Apply(cmd)
	if n := s.H.M.State.BatchCallbacks - made; n > 3 {
		t.Fatalf("%d callbacks", n)
	}
}
