package stepfault

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// awaitFirstSignal is how long a lost answer waits for a job's first signal. A job's last signal often
// ends it, and then a repeat does no harm.
const awaitFirstSignal = 2 * time.Second

// Signaled is [Injector.Submitted] for signals, and follows its rules. The SDK's repeats have the key
// that it has made up. A repeat with the application's own key is answered, since that is the fix.
func (in *Injector) Signaled(
	ctx context.Context, m *fsm.Machine, req *apiv1.SendSignalRequest, res *apiv1.SendSignalResponse,
) error {
	p, active := in.dir.plan()
	fromFunction := req.Sum != 0
	if !active || fromFunction || !in.kinds.Has(appfault.LostSignalAck) {
		return nil
	}
	past := in.dir.Signals()
	lost := Submission{Workflow: req.Name, Job: res.Id, Begin: time.Now()}
	lost.End = lost.Begin.Add(p.Withhold)
	if strings.HasPrefix(req.Key, "~") {
		lost.SDKKey = req.Key
	}
	hasKey := req.Key != "" && lost.SDKKey == ""
	for _, earlier := range past.Lost {
		if lost.SDKKey != "" && earlier.SDKKey == lost.SDKKey {
			return in.withhold(ctx, signalsFile, earlier, hasKey)
		}
	}
	if res.Existing || past.HasLost(req.Name) {
		return nil
	}
	isFirst := in.isFirstSignal(res.Id)
	external := slices.Contains(past.External, req.Name)
	if !external && in.runsStalled() {
		return nil
	}
	// The attempts that the signal itself has started cannot have sent it.
	senders := slices.DeleteFunc(runningAttempts(m, nil), func(g fsm.Grant) bool { return g.Fence.Index >= res.Index })
	if !external && len(past.External) < maxWorkflows && len(senders) == 0 {
		in.dir.record(signalsFile, Submission{Workflow: req.Name})
	}
	p = in.forSignals(p)
	if !p.allows(lost, past) || timesOutSoon(m, res.Id) || (!isFirst && in.awaitsFirstSignal()) {
		return nil
	}
	senders = in.withoutLongTasks(m, req.Name, suspects(senders, external))
	fromLoad := in.consider("signal "+req.Name) && outlasts(ctx, m, senders)
	if fromLoad && in.claim(signalsFile, p, lost) {
		return in.withhold(ctx, signalsFile, lost, hasKey)
	}
	return nil
}

// forSignals leaves the submissions of a sequential load their first place, and room for the others.
func (in *Injector) forSignals(p plan) plan {
	if in.kinds.Has(appfault.LostAck) {
		p.LoseFrom = p.LoseFrom.Add(probation)
		p.MaxLost = max(1, p.MaxLost-1)
	}
	return p
}

// isFirstSignal counts a buffered signal, which has no job yet, as a first one.
func (in *Injector) isFirstSignal(job string) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	seen := in.signaled[job]
	remember(in.signaled, job, job != "")
	return !seen
}

func (in *Injector) awaitsFirstSignal() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.skippedSignal.IsZero() {
		in.skippedSignal = time.Now()
	}
	return time.Since(in.skippedSignal) < awaitFirstSignal
}

// timesOutSoon reports whether a job may time out while its sender waits, and sends it nothing more.
func timesOutSoon(m *fsm.Machine, job string) bool {
	id, err := fsm.ParseJobID(job)
	if err != nil {
		return false // the signal is buffered
	}
	v := m.View()
	defer v.Close()
	return endsSoon(v, id)
}
