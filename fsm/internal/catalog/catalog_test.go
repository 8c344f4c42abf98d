package catalog_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestAnnounce_RetiredWorkflowsMakeRoomAndGoWithTheirNamespace(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: meta.Version}}})
	announce := func(n, size int) (uint64, *refusal.Refusal) {
		name := fmt.Sprintf("%016d", n)
		session := h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{
			Namespace: "default", Nonce: []byte(name), TtlMs: 1000, Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 1}}, Kinds: []*fsmpb.TaskKind{{Name: "t"}},
		}}}).Session
		return session, h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_AnnounceWorkflows{AnnounceWorkflows: &fsmpb.AnnounceWorkflows{
			Session: session, Release: []byte(name), Workflows: []*fsmpb.Workflow{{Name: name, Graph: bytes.Repeat([]byte("g"), size)}},
		}}}).Refusal
	}
	leave := func(session uint64) {
		h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: session}}})
	}
	if _, r := announce(100, 2<<20); r == nil {
		t.Error("a release over the limit is accepted")
	}
	var sessions []uint64
	for n := range 17 {
		session, r := announce(n, 2<<20-1<<10)
		if sessions = append(sessions, session); (r != nil) != (n == 16) {
			t.Fatalf("release %d: %v", n, r)
		}
	}
	leave(sessions[0])
	last, r := announce(17, 1)
	if r != nil {
		t.Fatal(r)
	}
	for _, session := range append(sessions, last) {
		leave(session)
	}
	if n := h.Count(record.TagCatalog); n != 16+1 {
		t.Errorf("%d records are left, want 16 workflows and their usage", n)
	}
	h.Answer(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}})
	h.Now += 10
	h.Apply()
	if n := h.Count(record.TagCatalog); n != 0 {
		t.Errorf("%d records outlive their namespace", n)
	}
}
