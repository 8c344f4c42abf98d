package fsmtest

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// drawTimeouts gives some submissions a start deadline or a timeout.
func (s *Script) drawTimeouts(t *rapid.T, c *fsmpb.SubmitJob) {
	o := new(fsmpb.JobOptions)
	switch rapid.IntRange(0, 9).Draw(t, "limit") {
	case 0:
		o.StartByMs = max(s.H.Wall(), c.NotBeforeMs) + 150
	case 1:
		o.StartWithinMs = 100
	case 2:
		o.TimeoutMs = 400
	default:
		return
	}
	c.Options, _ = proto.MarshalOptions{Deterministic: true}.Marshal(o)
}

func failureOf(g kernel.Grant, errorType string) *fsmpb.Command {
	c := Failure(g, "err", false)
	c.GetFailTask().Error.Type = errorType
	return c
}

// forgetTimedOut moves the leases that a timeout has revoked out of Held. Reports under them are
// stale.
func (s *Script) forgetTimedOut(r *kernel.Result) {
	for _, v := range r.Revokes {
		if v.Cause == kernel.CauseTimeout {
			s.Held = slices.DeleteFunc(s.Held, func(g kernel.Grant) bool {
				if g.Fence == v.Fence {
					s.timedOut = append(s.timedOut, g)
				}
				return g.Fence == v.Fence
			})
		}
	}
}

// Silent reports a missed heartbeat for a lease. Before that it returns a result under a lease that
// has already timed out, if there is one, and checks that it is rejected as stale.
func (s *Script) Silent(t *rapid.T) {
	if len(s.timedOut) > 0 {
		g := s.timedOut[0]
		s.timedOut = s.timedOut[1:]
		if r := s.Apply(Complete(g, `"late"`)); r.Answers[0].Refusal == nil || r.Answers[0].Refusal.Code != kernel.CodeStale {
			t.Fatalf("a result under a withdrawn lease: %+v", r.Answers[0])
		}
	}
	if len(s.Held) == 0 {
		t.Skip()
	}
	g := rapid.SampledFrom(s.Held).Draw(t, "lease")
	r := s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}}})
	if a := r.Answers[0]; a.Refusal != nil && a.Refusal.Code != kernel.CodeInvalid && a.Refusal.Code != kernel.CodeStale {
		t.Fatal(a.Refusal)
	}
}

// Redrive starts to retry or discard the jobs in the dead-letter queue, and sometimes stops at
// once.
func (s *Script) Redrive(t *rapid.T) {
	s.N++
	id := JobID(fmt.Sprint("redrive", s.N))
	c := &fsmpb.StartRedrive{Id: id[:], Namespace: "default", Jobs: 2, PeriodMs: 100, Filter: &fsmpb.DeadFilter{}}
	if rapid.Bool().Draw(t, "discard") {
		c.Discard, c.Reason = true, "test"
	}
	if rapid.Bool().Draw(t, "filter") {
		c.Filter.ErrorType = "Hopeless"
	}
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: c}})
	if rapid.Bool().Draw(t, "stop") {
		s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StopRedrive{StopRedrive: &fsmpb.StopRedrive{Id: id[:], Namespace: "default"}}})
	}
}

// Discard discards a job from the dead-letter queue.
func (s *Script) Discard(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DiscardJob{DiscardJob: &fsmpb.DiscardJob{Job: id[:], Reason: "test"}}})
}

// syncJobs updates the script's record of the jobs that an entry has purged or retried, which a
// redrive does without a command for each job.
func (s *Script) syncJobs(r *kernel.Result) {
	s.jobs = slices.DeleteFunc(s.jobs, func(id record.JobID) bool {
		j := s.H.M.Disk.Get(record.KeyJob(id))
		if j == nil {
			delete(s.ended, id)
			s.purged = append(s.purged, s.names[id])
			return true
		}
		if s.ended[id] == record.JobFailure && !slices.ContainsFunc(r.Finished, func(f kernel.Finished) bool { return f.Job == id }) {
			if _, now, _ := s.H.M.Disk.JobHead(id); now == record.JobRunning {
				delete(s.ended, id)
			}
		}
		return false
	})
}
