package catalog_test

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// startVersion opens a session whose workflow has a graph of the given size, and its version as the
// example.
func startVersion(h *fsmtest.Harness, version string, size int) (session uint64) {
	id := fmt.Appendf(nil, "%16s", version)
	session = h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{
		Namespace: "default", Nonce: id, TtlMs: 1000, Version: version,
		Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 1}}, Kinds: []*fsmpb.TaskKind{{Name: "t"}},
	}}}).Session
	h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_AnnounceWorkflows{AnnounceWorkflows: &fsmpb.AnnounceWorkflows{
		Session: session, Release: id,
		Workflows: []*fsmpb.Workflow{{Name: "order", Graph: make([]byte, size), Example: version}},
	}}})
	return session
}

func wantGraph(t *testing.T, h *fsmtest.Harness, pinned, want string) {
	t.Helper()
	v := h.M.View()
	defer v.Close()
	if w, err := v.PinnedWorkflow("default", "order", pinned); w.GetExample() != want {
		t.Errorf("a job pinned to %s gets the graph of %q (%v), want %s", pinned, w.GetExample(), err, want)
	}
}

func TestVersions_AnUpgradeCountsTheRunningWorkers(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Answer(kernel.FinishUpgrade(meta.Version7))
	old := startVersion(h, "v1", 1)
	startVersion(h, "v2", 1)
	wantGraph(t, h, "v1", "v2")
	h.Answer(kernel.FinishUpgrade(meta.Version))
	wantGraph(t, h, "v1", "v1")
	h.Answer(fsmtest.CloseWorker(old, false))
	wantGraph(t, h, "v1", "v1")
}

func TestVersions_TheArchiveIsLimitedAndGoesWithItsNamespace(t *testing.T) {
	for size, kept := range map[int]int{1: 32, 1 << 20: 7} {
		h := fsmtest.NewHarness(t)
		h.Answer(kernel.FinishUpgrade(meta.Version))
		live := startVersion(h, "live", 1)
		for n := kept + 1; n > 0; n-- {
			h.Answer(fsmtest.CloseWorker(startVersion(h, fmt.Sprint(n), size), false))
		}
		wantGraph(t, h, fmt.Sprint(kept), fmt.Sprint(kept))
		wantGraph(t, h, fmt.Sprint(kept+1), "live")
		h.Answer(fsmtest.CloseWorker(live, false))
		remove := &fsmpb.DeleteNamespace{Name: "default"}
		h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: remove}})
		for range 5 {
			h.Now += 10
			h.Apply()
		}
		if n := h.Count(record.TagCatalog); n != 0 {
			t.Errorf("%d records outlive their namespace", n)
		}
	}
}

func TestDelete_RemovesARetiredWorkflowFromAllVersions(t *testing.T) {
	h := fsmtest.NewHarness(t)
	remove := &fsmpb.Command{Kind: &fsmpb.Command_DeleteWorkflow{
		DeleteWorkflow: &fsmpb.DeleteWorkflow{Namespace: "default", Name: "order"},
	}}
	h.Refused(remove, refusal.CodeInvalid)
	h.Answer(kernel.FinishUpgrade(meta.Version))
	for _, version := range []string{"v1", "v2"} {
		session := startVersion(h, version, 1)
		h.Refused(remove, refusal.CodeConflict)
		h.Answer(fsmtest.CloseWorker(session, false))
	}
	h.Accepted(h.Apply(remove))
	for _, version := range []string{"", "v1", "v2"} {
		wantGraph(t, h, version, "")
	}
	h.Refused(remove, refusal.CodeNotFound)
	startVersion(h, "v3", 1)
	wantGraph(t, h, "v1", "v3")
}
