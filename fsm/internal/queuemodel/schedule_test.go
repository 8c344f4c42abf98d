package queuemodel_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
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

// A step of a schedule's history takes one second, and a run is due at every fourth. The rate
// limit's period lies between two steps, so that the milliseconds within a step do not matter.
const (
	stepMS       = 1000
	scheduleStep = 4
	ratePeriodMS = 2500
)

var overlaps = []fsmpb.Overlap{
	fsmpb.Overlap_OVERLAP_SKIP, fsmpb.Overlap_OVERLAP_QUEUE_ONE,
	fsmpb.Overlap_OVERLAP_CANCEL_OLD, fsmpb.Overlap_OVERLAP_ALLOW,
}

func jobOf(r *queuemodel.Run) record.JobID { return schedules.TickJob("default", "s", r.AtMS) }

// runSchedule plays one history of a schedule, and returns its first difference from the model.
func runSchedule(t *testing.T, seed uint64, version uint32) error {
	const start = 1_000_000
	r := rand.New(rand.NewPCG(seed, 2))
	h := &fsmtest.Harness{T: t, Fs: vfs.NewMem(), Now: start, Hash: map[uint64]string{}}
	h.M = h.Open(h.Fs, "state")
	defer func() { h.M.Close() }()
	m := &queuemodel.Schedule{Overlap: []string{"skip", "queue-one", "cancel-old", "allow"}[seed%4]}
	graph := fsmtest.Chain(t, 1)
	if child := graph; r.IntN(2) == 0 {
		graph = fsmtest.Build(t, "parent", func(b *dag.Builder) { b.Output(b.Job("c", child, dag.Step{Input: dag.Input()})) })
	}
	h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 100, "t"),
		fsmtest.Every(t, "s", scheduleStep*stepMS, func(c *fsmpb.SetSchedule) {
			c.Overlap, c.Graph = overlaps[seed%4], dag.Encode(graph)
		}))
	if r.IntN(2) == 0 {
		m.RateMS = ratePeriodMS
		h.Apply(fsmtest.SetLimitOf(&fsmpb.Limit{
			Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t",
			Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 1, PeriodMs: ratePeriodMS,
		}))
	}
	var held []*queuemodel.Run
	var grants []txn.Grant
	var script []string
	for step := int64(1); step <= 80; step++ {
		h.Now = start + step*stepMS
		verb := []string{
			"succeed", "succeed", "fail", "release", "cancel", "purge", "pause", "resume", "resume", "restart", "",
		}[r.IntN(11)]
		var entry []*fsmpb.Command
		switch {
		case step%scheduleStep == 0:
			verb = "due"
			m.Due(h.Now)
		case len(held) > 0 && (verb == "succeed" || verb == "fail" || verb == "release"):
			n := r.IntN(len(held))
			held[n].LetGo()
			if verb != "release" {
				held[n].Finish()
			}
			entry = append(entry, map[string]*fsmpb.Command{
				"succeed": fsmtest.Complete(grants[n], `1`), "fail": fsmtest.Failure(grants[n], "no", true),
				"release": fsmtest.Release(grants[n]),
			}[verb])
			held, grants = slices.Delete(held, n, n+1), slices.Delete(grants, n, n+1)
		case len(m.Runs) > 0 && (verb == "cancel" || verb == "purge"):
			run := m.Runs[len(m.Runs)-1]
			run.Finish()
			entry = append(entry, fsmtest.Cancel(jobOf(run)))
			if verb == "purge" {
				entry = append(entry, fsmtest.Purge(jobOf(run)))
			}
		case verb == "pause":
			m.Paused, entry = true, append(entry, fsmtest.PauseQ("default"))
		case verb == "resume":
			m.Paused, entry = false, append(entry, fsmtest.ResumeQ("default"))
		case verb == "restart":
			h.M.Settle()
			h.Reopen()
		}
		script = append(script, verb)
		want := m.Dispatch(h.Now)
		got := h.Apply(entry...).Grants
		for range 3 {
			h.Now += 60
			got = append(got, h.Apply().Grants...)
		}
		s := h.Schedule("s")
		if len(got) != len(want) || s.Fired != m.Fired || s.Skipped != m.Skipped {
			return fmt.Errorf("%s, rate %d, %s, after %q: %d tasks start, %d fired, %d skipped; want %d, %d and %d",
				m.Overlap, m.RateMS, graph.Name, script, len(got), s.Fired, s.Skipped, len(want), m.Fired, m.Skipped)
		}
		held, grants = append(held, want...), append(grants, got...)
	}
	return h.M.Check()
}

func TestSchedules(t *testing.T) {
	n := uint64(2 * len(overlaps))
	if *histories != 0 || testrun.Nightly() {
		n = cmp.Or(*histories, defaultHistories) / 5
	}
	for s := *seed; s < *seed+n; s++ {
		if err := runSchedule(t, s, meta.Version); err != nil {
			t.Fatalf("seed %d: %v", s, err)
		}
	}
}

func TestSchedules_DifferAtVersion4(t *testing.T) {
	for s := range uint64(20) {
		if runSchedule(t, s, meta.Version4) != nil {
			return
		}
	}
	t.Error("no history differs")
}
