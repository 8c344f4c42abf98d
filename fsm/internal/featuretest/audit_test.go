package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

func pause(queue, who string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: queue}},
		By: &fsmpb.Deed{Who: who, From: "10.0.0.1:5", Call: "PauseQueue", Namespace: "default", What: "queue=" + queue}}
}

func deeds(t *testing.T, m *fsm.Machine, f audit.Filter, page int) (all []string) {
	t.Helper()
	v := m.View()
	defer v.Close()
	var after audit.Place
	for {
		some, next, err := v.AuditEvents(f, after, page)
		if err != nil || len(some) > page {
			t.Fatalf("%d deeds, %v", len(some), err)
		}
		for _, d := range some {
			all = append(all, d.Who+" "+d.What)
		}
		after = next
		if next == (audit.Place{}) {
			return all
		}
	}
}

// In a full log, every new event deletes the oldest one. Finding that must not scan old tombstones.
func TestNote_AFullLogPassesEachTombstoneOnce(t *testing.T) {
	defer audit.SetMax(3)()
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"), kernel.FinishUpgrade(meta.Version))
	for i := range 100 {
		if w := h.Accepted(h.Apply(pause("default", fmt.Sprint(i)))).Work; w.Skipped > 10 {
			t.Fatalf("event %d stepped over %d deleted keys", i, w.Skipped)
		}
	}
	if got := fmt.Sprint(deeds(t, h.M, audit.Filter{}, 10)); got != "[99 queue=default 98 queue=default 97 queue=default]" {
		t.Errorf("kept: %s", got)
	}
}

// Every accepted command has an audit event, and a rejected command has none.
func TestNote_IsWrittenWithTheChange(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.OpenWorker("w", 1, "t")))
	h.Apply(pause("default", "early")) // not logged: version 1 has no audit log
	h.Apply(kernel.FinishUpgrade(meta.Version))
	r := h.Apply(pause("default", "ann"), pause("nothing", "bob"), pause("default", "cem"))
	if r.Answers[0].Refusal != nil || r.Answers[1].Refusal == nil {
		t.Fatalf("%+v", r.Answers)
	}
	h.Reopen()
	h.Apply(pause("default", "dan"))
	if got := fmt.Sprint(deeds(t, h.M, audit.Filter{}, 2)); got != "[dan queue=default cem queue=default ann queue=default]" {
		t.Errorf("noted: %s", got)
	}
	for _, f := range []audit.Filter{{Who: "cem"},
		{Who: "cem", Call: "pausequeue", Text: "default", Namespace: "default", SinceMS: h.Wall(), UntilMS: h.Wall() + 1}} {
		if got := deeds(t, h.M, f, 10); len(got) != 1 {
			t.Errorf("%+v selects %v", f, got)
		}
	}
	for _, f := range []audit.Filter{{Who: "eve"}, {Call: "PurgeQueue"}, {Text: "mail"}, {Namespace: "eu"}, {UntilMS: h.Wall()}, {SinceMS: h.Wall() + 1}} {
		if got := deeds(t, h.M, f, 10); len(got) != 0 {
			t.Errorf("%+v selects %v", f, got)
		}
	}
	h.Replay(3)
}

// An event is deleted when the log is full, and when it is 400 days old.
func TestNote_IsForgotten(t *testing.T) {
	defer audit.SetMax(3)()
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t"))
	for i := range 5 {
		h.Now += 1000
		h.Apply(pause("default", fmt.Sprint(i)))
	}
	if got := fmt.Sprint(deeds(t, h.M, audit.Filter{}, 10)); got != "[4 queue=default 3 queue=default 2 queue=default]" {
		t.Errorf("kept: %s", got)
	}
	h.Now += 400*24*3600*1000 - 1000
	h.Apply()
	if got := fmt.Sprint(deeds(t, h.M, audit.Filter{}, 10)); got != "[4 queue=default]" {
		t.Errorf("after 400 days: %s", got)
	}
	h.Replay(1)
}
