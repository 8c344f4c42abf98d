package queuemodel_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queuemodel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// A step of a family's history is longer than the longest interval at which a key polls for a
// stopping worker. A new family is due at every fifth.
const (
	familyStepMS = 10_000
	keyPollMS    = 6000
	familyStep   = 5
)

// familyPolicies starts with the overlap policies, in the order of overlaps.
var familyPolicies = []string{"skip", "queue-one", "cancel-old", "allow", "existing", "keep-latest", "replace"}

var familyKeys = map[string]*fsmpb.Unique{
	"existing":    {Key: "k"},
	"keep-latest": {Key: "k", Mode: fsmpb.Unique_KEEP_LATEST},
	"replace":     {Key: "k", OnConflict: fsmpb.Unique_REPLACE},
}

// runFamilies plays one history of families under a key or a schedule, and returns its first
// difference from the model.
func runFamilies(t *testing.T, seed uint64, version uint32) error {
	const start = 1_000_000
	r := rand.New(rand.NewPCG(seed, 3))
	h := &fsmtest.Harness{T: t, Fs: vfs.NewMem(), Now: start, Hash: map[uint64]string{}}
	h.M = h.Open(h.Fs, "state")
	defer func() { h.M.Close() }()
	policy := seed % uint64(len(familyPolicies))
	m := &queuemodel.Families{Policy: familyPolicies[policy]}
	graph := fsmtest.Build(t, "parent", func(b *dag.Builder) { b.Output(b.Job("c", fsmtest.Chain(t, 1), dag.Step{Input: dag.Input()})) })
	h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 100, "t"))
	parentOf := func(f *queuemodel.Family) record.JobID { return fsmtest.JobID(fmt.Sprint(f.AtMS)) }
	if m.Scheduled() {
		parentOf = func(f *queuemodel.Family) record.JobID { return schedules.TickJob("default", "s", f.AtMS) }
		h.Apply(fsmtest.Every(t, "s", familyStep*familyStepMS, func(c *fsmpb.SetSchedule) { c.Overlap, c.Graph = overlaps[policy], dag.Encode(graph) }))
	}
	grants := map[record.JobID]txn.Grant{} // the latest, by parent
	script := m.Policy
	for step := int64(1); step <= 60; step++ {
		h.Now = start + step*familyStepMS
		verb := []string{"succeed", "fail", "fail", "cancel", "retry", "retry", "retry", "retry", "restart"}[r.IntN(9)]
		f, child := new(queuemodel.Family), r.IntN(2) == 0
		if n := len(m.All); n > 0 {
			f = m.All[n-1-r.IntN(min(n, 2))]
		}
		g, id := grants[parentOf(f)], parentOf(f)
		if child {
			id = g.Task.Job
		}
		var entry []*fsmpb.Command
		accepted := true
		switch {
		case step%familyStep == 0:
			verb = "add"
			m.Add(h.Now)
			if !m.Scheduled() {
				entry = append(entry, fsmtest.Unique(fsmtest.Submit(fmt.Sprint(h.Now), graph, `1`), familyKeys[m.Policy]))
			}
		case len(m.All) == 0:
			continue
		case f.Stopping:
			verb, f.Stopping, entry = "stop", false, append(entry, fsmtest.Release(g))
		case verb == "succeed" && f.Leased:
			f.End(queuemodel.Succeeded)
			entry = append(entry, fsmtest.Complete(g, `1`))
		case verb == "fail" && f.Leased:
			f.End(queuemodel.Failed)
			entry = append(entry, fsmtest.Failure(g, "no", true))
		case verb == "cancel":
			f.Cancel(child)
			entry = append(entry, fsmtest.Cancel(id))
		case verb == "retry":
			accepted, entry = m.Retry(f, child), append(entry, fsmtest.Retry(id))
		case verb == "restart":
			h.M.Settle()
			h.Reopen()
		default:
			continue
		}
		script += fmt.Sprintf(", %s %d child=%v", verb, (f.AtMS-start)/familyStepMS, child)
		result := h.Apply(entry...)
		if verb == "retry" && accepted != (result.Answers[0].Refusal == nil) {
			return fmt.Errorf("%s: answered %v, want accepted: %v", script, result.Answers[0].Refusal, accepted)
		}
		got := result.Grants
		for _, ms := range []int64{1, keyPollMS} {
			h.Now += ms
			got = append(got, h.Apply().Grants...)
		}
		started := map[record.JobID]bool{}
		for _, g := range got {
			parent := h.Job(g.Task.Job).PartOf
			grants[parent], started[parent] = g, true
		}
		want := m.Dispatch()
		for _, f := range want {
			delete(started, parentOf(f))
		}
		if len(got) != len(want) || len(started) > 0 {
			return fmt.Errorf("%s: %d tasks start, %d of them unexpected; want %d", script, len(got), len(started), len(want))
		}
	}
	return h.M.Check()
}

func TestFamilies(t *testing.T) {
	n := uint64(len(familyPolicies))
	if *histories != 0 || testrun.Nightly() {
		n = cmp.Or(*histories, defaultHistories) / 5
	}
	for s := *seed; s < *seed+n; s++ {
		if err := runFamilies(t, s, meta.Version); err != nil {
			t.Fatalf("seed %d: %v", s, err)
		}
	}
}

func TestFamilies_DifferAtVersion5(t *testing.T) {
	for policy, name := range familyPolicies {
		differs := name == "allow"
		for n := 0; n < 10 && !differs; n++ {
			differs = runFamilies(t, uint64(policy+n*len(familyPolicies)), meta.Version5) != nil
		}
		if !differs {
			t.Errorf("no history differs under %s", name)
		}
	}
}
