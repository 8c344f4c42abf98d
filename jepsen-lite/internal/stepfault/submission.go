package stepfault

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// MaxWithheld is how long an acknowledgment is lost. With an outage on top, it must stay below
	// the default deadline of the SDKs, 30 s.
	MaxWithheld = 10 * time.Second
	// maxWorkflows limits the file of submissions.
	maxWorkflows = 100
	// A submission may be delayed by probation to learn who has made it, once in considerEvery.
	probation     = 3 * time.Second
	considerEvery = 4 * time.Second
	// ampleTimeout is a timeout that a lost acknowledgment does not endanger.
	ampleTimeout = 3 * MaxWithheld
)

// Submitted implements api.Faults. It withholds the answer to one submission of each workflow, and
// to the SDK's repeats of it, which have the same ID. The application's own repeat is answered.
func (in *Injector) Submitted(
	ctx context.Context, m *fsm.Machine, req *apiv1.SubmitJobsRequest, res *apiv1.SubmitJobsResponse,
) error {
	p, active := in.dir.plan()
	if !active || !in.kinds.Has(appfault.LostAck) {
		return nil
	}
	past := in.dir.Submissions()
	seen := map[string]bool{}
	for i, job := range req.Jobs {
		for _, lost := range past.Lost {
			if lost.Job == job.Id {
				return in.withhold(ctx, submissionsFile, lost, job.Key != "")
			}
		}
		created := res.Results[i].Error == nil && !res.Results[i].Existing
		workflow := in.workflowOf(job)
		if !created || past.HasLost(workflow) || seen[workflow] {
			continue
		}
		seen[workflow] = true
		external := slices.Contains(past.External, workflow)
		if !external && in.runsStalled() {
			continue
		}
		senders := runningAttempts(m, res)
		if !external && len(past.External) < maxWorkflows && len(senders) == 0 {
			in.dir.record(submissionsFile, Submission{Workflow: workflow})
		}
		lost := Submission{Workflow: workflow, Job: res.Results[i].Id, Begin: time.Now()}
		lost.End = lost.Begin.Add(p.Withhold)
		candidate := p.allows(lost, past) && in.consider(workflow)
		if candidate && outlasts(ctx, m, suspects(senders, external)) && in.claim(submissionsFile, p, lost) {
			return in.withhold(ctx, submissionsFile, lost, job.Key != "")
		}
	}
	return nil
}

// suspects returns the running attempts that may have made a submission. For a workflow that the
// load is known to submit, only those count that a mistake would harm.
func suspects(running []fsm.Grant, external bool) []fsm.Grant {
	return slices.DeleteFunc(running, func(g fsm.Grant) bool { return external && !fragile(&g) })
}

// allows permits one lost acknowledgment at a time.
func (p plan) allows(lost Submission, past Submissions) bool {
	overlaps := slices.ContainsFunc(past.Lost, func(other Submission) bool { return other.End.After(lost.Begin) })
	inTime := !lost.Begin.Before(p.LoseFrom) && lost.End.Before(p.LoseUntil)
	return inTime && !overlaps && len(past.Lost) < p.MaxLost
}

func (in *Injector) claim(file string, p plan, lost Submission) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return p.allows(lost, in.dir.submissionsIn(file)) && in.dir.record(file, lost)
}

func (in *Injector) workflowOf(job *apiv1.Job) string {
	if graph := in.decode(job.Graph); graph != nil {
		return graph.Name
	}
	return job.Workflow
}

func (in *Injector) consider(workflow string) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if time.Since(in.considered[workflow]) < considerEvery {
		return false
	}
	remember(in.considered, workflow, time.Now())
	return true
}

func (in *Injector) withhold(ctx context.Context, file string, lost Submission, hasKey bool) error {
	for time.Now().Before(lost.End) {
		if _, active := in.dir.plan(); !active {
			break
		}
		if !wait.Sleep(ctx, min(time.Until(lost.End), 100*time.Millisecond)) {
			return engine.ErrOutcomeUnknown
		}
	}
	if !hasKey && !slices.Contains(in.dir.submissionsIn(file).Outwaited, lost.Workflow) {
		lost.Outwaited = true
		in.dir.record(file, lost)
	}
	return nil
}

// runningAttempts returns the leases of all jobs but those in submitted, which may be nil.
func runningAttempts(m *fsm.Machine, submitted *apiv1.SubmitJobsResponse) (all []fsm.Grant) {
	own := map[string]bool{}
	for _, r := range submitted.GetResults() {
		own[r.Id] = true
	}
	v := m.View()
	defer v.Close()
	sessions, _ := v.Sessions() // a node that cannot read its state stops
	for _, s := range sessions {
		leases, _, _ := v.Leases(s.ID)
		if frozen := s.SilentMS > probation.Milliseconds(); !frozen {
			all = append(all, leases...)
		}
	}
	return slices.DeleteFunc(all, func(g fsm.Grant) bool { return own[g.Task.Job.String()] })
}

// outlasts waits briefly, and reports whether all of the attempts have ended. None of them has then
// made the submission, since it would be waiting for the answer. A handler's answer is not withheld:
// that could use up an attempt, and repeating the handler tests its submission anyway.
func outlasts(ctx context.Context, m *fsm.Machine, attempts []fsm.Grant) bool {
	if len(attempts) == 0 {
		return true
	}
	delay := probation
	fences := map[fsm.Fence]bool{}
	for _, g := range attempts {
		delay = min(delay, shortestTimeout(&g)/10)
		fences[g.Fence] = true
	}
	earlier := func(g fsm.Grant) bool { return fences[g.Fence] }
	ctx, cancel := context.WithTimeout(ctx, delay)
	defer cancel()
	for wait.Sleep(ctx, min(stallTick, delay/4)) {
		if !slices.ContainsFunc(runningAttempts(m, nil), earlier) {
			return true
		}
	}
	return false
}

// fragile reports whether waiting for a lost acknowledgment could fail an attempt.
func fragile(g *fsm.Grant) bool { return g.AtMostOnce || shortestTimeout(g) < ampleTimeout }

func shortestTimeout(g *fsm.Grant) time.Duration {
	shortest := ampleTimeout.Milliseconds()
	for _, ms := range []int64{g.TimeoutMS, g.HardTimeoutMS, g.HeartbeatMS} {
		if ms > 0 {
			shortest = min(shortest, ms)
		}
	}
	return time.Duration(shortest) * time.Millisecond
}
