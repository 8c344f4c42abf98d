package fsmtest

import (
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// DrainQ returns the command that makes a queue reject new jobs.
func DrainQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DrainQueue{DrainQueue: &fsmpb.DrainQueue{Namespace: "default", Queue: q}}}
}

// UndrainQ returns the command that makes a drained queue accept jobs again.
func UndrainQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_UndrainQueue{UndrainQueue: &fsmpb.UndrainQueue{Namespace: "default", Queue: q}}}
}

// PurgeQ returns the command that cancels the jobs waiting in a queue.
func PurgeQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeQueue{PurgeQueue: &fsmpb.PurgeQueue{Namespace: "default", Queue: q}}}
}

// PauseQ returns the command that pauses a queue.
func PauseQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: q}}}
}

// ResumeQ returns the command that resumes a paused queue.
func ResumeQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ResumeQueue{ResumeQueue: &fsmpb.ResumeQueue{Namespace: "default", Queue: q}}}
}

// SetQ wraps c in a command for the namespace "default".
func SetQ(c *fsmpb.SetQueue) *fsmpb.Command {
	c.Namespace = "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: c}}
}

// Queues pauses, drains, purges or reconfigures the queue "default". It never leaves the queue
// paused, because Settle needs every job to finish.
func (s *Script) Queues(t *rapid.T) {
	if _, ok := s.H.M.Names.QueueIDs[[2]string{"default", "default"}]; !ok {
		t.Skip()
	}
	s.retains = true
	keep := func(name string) *fsmpb.Retention {
		return &fsmpb.Retention{
			AgeMs: rapid.SampledFrom([]int64{0, 0, 500}).Draw(t, name+" age"),
			Count: rapid.SampledFrom([]uint64{0, 0, 1, 3}).Draw(t, name+" count"),
			Bytes: rapid.SampledFrom([]uint64{0, 0, 20}).Draw(t, name+" bytes"),
		}
	}
	switch rapid.IntRange(0, 5).Draw(t, "what") {
	case 0:
		s.Apply(PauseQ("default"))
		if n := len(s.Apply().Grants); n > 0 {
			t.Fatalf("a paused queue granted %d leases", n)
		}
		s.Apply(ResumeQ("default"))
	case 1:
		s.Apply(DrainQ("default"))
		s.Apply(UndrainQ("default"))
	case 2:
		s.Apply(PurgeQ("default"))
	case 3:
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Success: keep("success"), Canceled: keep("canceled")}))
	case 4:
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Failure: keep("failure"), Budget: &fsmpb.Budget{Jobs: 1000}}))
	case 5: // turning retention off and on restarts its scan
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Success: &fsmpb.Retention{}, Failure: &fsmpb.Retention{}}),
			SetQ(&fsmpb.SetQueue{Queue: "default", Failure: &fsmpb.Retention{Count: 2}}))
	}
}

// parseSetQueue parses the directive setqueue.
func parseSetQueue(d *datadriven.TestData, queue string) *fsmpb.Command {
	c := &fsmpb.SetQueue{Queue: queue}
	numbers := func(name string) (n [3]int64, ok bool) {
		parts := strings.Split(arg(d, name), ",")
		for i := range parts {
			n[i], _ = strconv.ParseInt(parts[i], 10, 64)
		}
		return n, arg(d, name) != ""
	}
	for name, to := range map[string]**fsmpb.Retention{"success": &c.Success, "failure": &c.Failure, "canceled": &c.Canceled} {
		if n, ok := numbers(name); ok {
			*to = &fsmpb.Retention{AgeMs: n[0], Count: uint64(n[1]), Bytes: uint64(n[2])}
		}
	}
	if n, ok := numbers("budget"); ok {
		c.Budget = &fsmpb.Budget{Jobs: uint64(n[0]), Bytes: uint64(n[1])}
	}
	return SetQ(c)
}

// parseQueueCommand parses a directive about queues. It returns nil for any other directive.
func parseQueueCommand(d *datadriven.TestData, who string) *fsmpb.Command {
	switch d.Cmd {
	case "pausequeue":
		return PauseQ(who)
	case "resumequeue":
		return ResumeQ(who)
	case "setqueue":
		return parseSetQueue(d, who)
	case "drainqueue":
		return DrainQ(who)
	case "undrainqueue":
		return UndrainQ(who)
	case "purgequeue":
		return PurgeQ(who)
	case "budget":
		return &fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{
			Budget: &fsmpb.Budget{Jobs: uint64(number(d, "jobs")), Bytes: uint64(number(d, "bytes"))}}}}
	}
	return nil
}

// SetLimitOf returns the command that sets a limit in the namespace "default".
func SetLimitOf(l *fsmpb.Limit) *fsmpb.Command {
	l.Namespace = "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: l}}}
}

// DeleteLimitOf returns the command that deletes a limit in the namespace "default".
func DeleteLimitOf(l *fsmpb.Limit) *fsmpb.Command {
	l.Namespace = "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_DeleteLimit{DeleteLimit: &fsmpb.DeleteLimit{Limit: l}}}
}

// DrawLimit returns a random valid limit on the queue "default" or on a task type.
func DrawLimit(t *rapid.T) *fsmpb.Limit {
	l := &fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", PerPartition: rapid.Bool().Draw(t, "per"),
		Kind: rapid.SampledFrom([]fsmpb.LimitKind{1, 2, 3}).Draw(t, "limit"), N: uint64(rapid.IntRange(1, 5).Draw(t, "n")),
	}
	if rapid.Bool().Draw(t, "of a task") {
		l.Scope, l.Name = fsmpb.LimitScope_LIMIT_SCOPE_TASK, rapid.SampledFrom([]string{"t", "u"}).Draw(t, "task")
	}
	if l.Kind != fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
		l.PeriodMs = rapid.SampledFrom([]int64{50, 333, 1000}).Draw(t, "period")
	}
	if l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		l.Burst = uint64(rapid.IntRange(0, 3).Draw(t, "burst"))
	}
	return l
}

// Bound sets or deletes a limit.
func (s *Script) Bound(t *rapid.T) {
	l := DrawLimit(t)
	if rapid.IntRange(0, 2).Draw(t, "delete") == 0 {
		s.Apply(DeleteLimitOf(l)) // rejected if there is no such limit
		return
	}
	if r := s.Apply(SetLimitOf(l)); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
}

// Weights changes the queue's priority ageing and the weight of a fairness key.
func (s *Script) Weights(t *rapid.T) {
	ageing := rapid.SampledFrom([]int64{-1, 0, 100}).Draw(t, "ageing")
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: &fsmpb.SetQueue{
		Namespace: "default", Queue: "default", AgeingMs: &ageing,
		Weights: map[string]uint32{"x": uint32(rapid.IntRange(0, 5).Draw(t, "weight"))},
	}}})
}

// Space changes the namespace's limit on running tasks, which covers all of its queues.
func (s *Script) Space(t *rapid.T) {
	if s.H.M.Version() < meta.Version2 {
		t.Skip()
	}
	s.Apply(setNamespaceSlots(uint64(rapid.IntRange(0, 3).Draw(t, "slots"))))
}

func setNamespaceSlots(n uint64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{Name: "default", Slots: &n}}}
}

// removeLimits removes all limits.
func (s *Script) removeLimits() {
	s.Apply(setNamespaceSlots(0)) // rejected at cluster version 1
	v := s.H.M.View()
	all, err := v.Limits("")
	if err != nil {
		s.H.T.Fatal(err)
	}
	v.Close()
	for _, l := range all {
		s.Apply(DeleteLimitOf(l.Limit))
	}
}
