package fsmtest

import (
	"fmt"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Unique submits a job that may have a unique key of any mode, an idempotency key and a batch. It
// draws them from small sets, so that submissions collide.
func (s *Script) Unique(t *rapid.T) {
	s.N++
	name := fmt.Sprint("job", s.N)
	g := rapid.SampledFrom(Graphs(s.H.T)[:3]).Draw(t, "graph")
	c := Submit(name, g, rapid.SampledFrom([]string{`[1]`, `2`, `"three"`}).Draw(t, "input"))
	o := new(fsmpb.JobOptions)
	if rapid.IntRange(0, 4).Draw(t, "key") > 0 {
		o.Unique = &fsmpb.Unique{
			Key: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "unique"), Mode: fsmpb.Unique_Mode(rapid.IntRange(0, 3).Draw(t, "mode")),
			Scope: fsmpb.Unique_Scope(rapid.IntRange(0, 2).Draw(t, "scope")), OnConflict: fsmpb.Unique_Conflict(rapid.IntRange(0, 2).Draw(t, "conflict")),
		}
		switch o.Unique.Mode {
		case fsmpb.Unique_UNIQUE:
			o.Unique.PeriodMs = rapid.SampledFrom([]int64{0, 0, 150}).Draw(t, "period")
		case fsmpb.Unique_THROTTLE:
			o.Unique.PeriodMs, o.Unique.OnConflict = 150, o.Unique.OnConflict&^1
		case fsmpb.Unique_DEBOUNCE:
			o.Unique.PeriodMs, o.Unique.MaxMs = 150, rapid.SampledFrom([]int64{0, 200}).Draw(t, "max")
		}
	}
	if rapid.Bool().Draw(t, "member") {
		id := JobID(rapid.SampledFrom([]string{"B1", "B2"}).Draw(t, "batch"))
		o.Batch = id[:]
	}
	if rapid.IntRange(0, 3).Draw(t, "idempotent") == 0 {
		c.GetSubmitJob().Key = rapid.SampledFrom([]string{"x", "y"}).Draw(t, "userkey")
	}
	if later := o.Unique.GetMode() != fsmpb.Unique_DEBOUNCE; later && rapid.IntRange(0, 5).Draw(t, "later") == 0 {
		c.GetSubmitJob().NotBeforeMs = s.H.Now + 300
	}
	a := s.Apply(With(c, o)).Answers[0]
	switch {
	case a.Refusal == nil && !a.Existing:
		s.jobs = append(s.jobs, JobID(name))
		s.names[JobID(name)] = name
	case a.Refusal != nil && a.Refusal.Code != kernel.CodeExists && a.Refusal.Code != kernel.CodeNotFound && a.Refusal.Code != kernel.CodeConflict:
		t.Fatal(a.Refusal)
	}
}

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
		CreateBatchCmd(c), CreateBatchCmd(c), CloseBatchCmd(name), CloseBatchCmd(name), ReopenBatchCmd(name), CancelBatchCmd(name), PurgeBatchCmd(name),
	}).Draw(t, "command")
	made := s.H.M.State.BatchCallbacks
	s.Apply(cmd)
	if n := s.H.M.State.BatchCallbacks - made; n > 3 {
		t.Fatalf("%d callbacks", n)
	}
}
