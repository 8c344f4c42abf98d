package fsmtest

import (
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// The following actions exercise dispatch in TestRandomCommands: fairness keys, priorities and
// limits, with jobs of every shape. They do not check which task is granted;
// TestMatch_GrantsEqualTheNaiveModel does.

// drawPartition gives some submissions a fairness key and a priority.
func (s *Script) drawPartition(t *rapid.T, c *fsmpb.Command) {
	if name := rapid.SampledFrom([]string{"", "", "x", "y"}).Draw(t, "partition"); name != "" {
		o := new(fsmpb.JobOptions)
		if err := proto.Unmarshal(c.GetSubmitJob().Options, o); err != nil {
			t.Fatal(err)
		}
		o.Partition, o.Priority = name, uint32(rapid.IntRange(0, 10).Draw(t, "priority"))
		c.GetSubmitJob().Options, _ = proto.Marshal(o)
	}
}

// RateLimited returns the report that a task was rate-limited, which pauses its task type for ms
// milliseconds.
func RateLimited(g kernel.Grant, ms int64) *fsmpb.Command {
	c := Failure(g, "429", false)
	c.GetFailTask().RateLimitedMs = ms
	return c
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
		Namespace: "default", Queue: "default", AgeingMs: &ageing, Weights: map[string]uint32{"x": uint32(rapid.IntRange(0, 5).Draw(t, "weight"))},
	}}})
}

// Space changes the namespace's limit on running tasks, which covers all of its queues.
func (s *Script) Space(t *rapid.T) {
	if s.H.M.Version() < kernel.Version2 {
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
