package checker

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
)

// eventKind identifies an effect of a log entry.
type eventKind int

const (
	submitted       eventKind = iota // SubmitJob created a job
	deduplicated                     // SubmitJob returned an existing job
	canceled                         // CancelJob was accepted, and the job is CANCELED
	retried                          // RetryJob was accepted
	completed                        // the result of a task was accepted
	repeated                         // a task's result was reported again
	failed                           // the failure of an attempt was accepted
	released                         // a worker released an attempt, or suspended a durable function
	saved                            // a checkpoint or a write to a journal was accepted
	revoked                          // a lease was withdrawn
	opened                           // a session began
	closed                           // a session has ended
	granted                          // a task was leased to a session
	ended                            // a job reached a terminal state
	redriven                         // from here on, finished jobs may rerun without a command for each
	heartbeatMissed                  // an attempt missed its heartbeat deadline
	limitSet                         // a limit was created or changed
	limitDeleted
	rejected  // SubmitJob was rejected because another job holds its unique key
	continued // a job continued as new, so none of its tasks is done
	renewed   // after a retry, the step of ref starts clean under a new idempotency key
	serving   // a new leader started to serve
	uploading // the handler has finished, so the attempt has no timeout
	drained   // a worker announced its shutdown
)

// event is one effect recorded in the log. Rejected commands produce no event, except for
// submissions that conflict on a unique key.
type event struct {
	kind    eventKind
	index   uint64
	nowMS   int64 // the state machine's time
	wallMS  int64 // wall-clock time, which dates refer to
	job     fsm.JobID
	ref     fsm.TaskRef
	fence   fsm.Fence
	session uint64
	open    *fsmpb.OpenSession
	lost    bool // for closed: the session expired
	stopped bool // the drain is over
	grant   fsm.Grant
	submit  *fsmpb.SubmitJob
	fail    *fsmpb.FailTask
	result  *fsmpb.Value
	cause   string // for revoked
	limit   *fsmpb.Limit
	state   fsm.JobState
	more    bool   // the entry could not process everything that was due
	version uint32 // of the cluster
	// progressed is set for saved and released if a durable function has moved on to another step.
	progressed bool
	servingMS  int64 // for serving: when the leader started, which is after nowMS
}

// start returns the wall time at which a submitted job may start, or 0 for immediately. At cluster
// version 1, start times are dates, not relative delays.
func (e *event) start() int64 {
	var o fsmpb.JobOptions
	if e.version != 1 && proto.Unmarshal(e.submit.Options, &o) == nil && o.StartInMs > 0 {
		return e.wallMS + o.StartInMs // NotBeforeMs is only a fallback for older binaries
	}
	return e.submit.NotBeforeMs
}

// events flattens the log into events. Within an entry the order is: timed-out attempts, commands,
// other revocations, finished jobs, grants.
func events(entries []committedlog.Entry) (all []event) {
	now, version := int64(0), uint32(1)
	for _, entry := range entries {
		if entry.Result == nil {
			continue
		}
		now = max(now, entry.NowMS) // as the state machine does: its time never goes back
		at := event{index: entry.Index, nowMS: now, wallMS: now + entry.Ahead(), more: entry.Result.More, version: version}
		silent := map[fsm.Fence]bool{}
		for _, c := range entry.Commands {
			if k, ok := c.Kind.(*fsmpb.Command_TimeOutTask); ok {
				silent[fsm.FenceOf(k.TimeOutTask.Fence)] = true
			}
		}
		timer := func(r fsm.Revoke) bool { return r.Cause == causeTimeout && !silent[r.Fence] }
		for _, r := range entry.Result.Revokes {
			if timer(r) { // timers fire before the commands
				all = append(all, revoke(at, r))
			}
		}
		for i, c := range entry.Commands {
			a := entry.Result.Answers[i]
			if k, ok := c.Kind.(*fsmpb.Command_SubmitJob); ok && a.Refusal != nil && a.Refusal.Code == fsm.CodeExists {
				e := at
				e.kind, e.submit = rejected, k.SubmitJob
				all = append(all, e)
			}
			if k, ok := c.Kind.(*fsmpb.Command_FinishUpgrade); ok && a.Refusal == nil {
				version = k.FinishUpgrade.Version
				at.version = version
			}
			if a.Refusal == nil {
				if e, ok := command(at, c, a); ok {
					all = append(all, e)
				}
			}
		}
		for _, r := range entry.Result.Revokes {
			if !timer(r) {
				all = append(all, revoke(at, r))
			}
		}
		for _, f := range entry.Result.Finished {
			e := at
			e.kind = ended
			e.job = f.Job
			e.state = f.State
			all = append(all, e)
		}
		for _, g := range entry.Result.Grants {
			e := at
			e.kind = granted
			e.job = g.Task.Job
			e.ref = g.Task
			e.fence = g.Fence
			e.session = g.Session
			e.grant = g
			all = append(all, e)
		}
	}
	return all
}

// causeTimeout is the cause of a revocation after a timeout or a missed heartbeat.
const causeTimeout = "TIMEOUT"

func revoke(e event, r fsm.Revoke) event {
	e.kind = revoked
	e.job = r.Task.Job
	e.ref = r.Task
	e.fence = r.Fence
	e.session = r.Session
	e.cause = r.Cause
	return e
}

// command returns the event of an accepted command. ok is false if no checker needs one.
func command(e event, c *fsmpb.Command, a fsm.Answer) (_ event, ok bool) {
	task := func(w eventKind, session uint64, f *fsmpb.Fence, t *fsmpb.TaskRef) (event, bool) {
		e.kind = w
		e.session = session
		e.fence = fsm.FenceOf(f)
		e.ref = refOf(t)
		e.job = e.ref.Job
		return e, true
	}
	job := func(w eventKind) (event, bool) {
		e.kind = w
		e.job = a.Job
		e.state = a.State
		return e, true
	}
	switch k := c.Kind.(type) {
	case *fsmpb.Command_SubmitJob:
		e.submit = k.SubmitJob
		if a.Existing {
			return job(deduplicated)
		}
		return job(submitted)
	case *fsmpb.Command_CancelJob:
		if a.State == fsm.JobCanceled {
			return job(canceled)
		}
	case *fsmpb.Command_RetryJob:
		return job(retried)
	case *fsmpb.Command_StartRedrive:
		return job(redriven)
	case *fsmpb.Command_OpenSession:
		e.kind = opened
		e.session = a.Session
		e.open = k.OpenSession
		return e, true
	case *fsmpb.Command_DrainSession:
		e.kind, e.session, e.stopped = drained, k.DrainSession.Session, k.DrainSession.Stopped
		return e, true
	case *fsmpb.Command_CloseSession:
		e.kind = closed
		e.session = k.CloseSession.Session
		e.lost = k.CloseSession.Lost
		return e, true
	case *fsmpb.Command_CompleteTask:
		e.result = k.CompleteTask.Result
		if a.Duplicate {
			return task(repeated, k.CompleteTask.Session, k.CompleteTask.Fence, k.CompleteTask.Task)
		}
		return task(completed, k.CompleteTask.Session, k.CompleteTask.Fence, k.CompleteTask.Task)
	case *fsmpb.Command_FailTask:
		e.fail = k.FailTask
		if !a.Duplicate && !k.FailTask.Stuck { // a stuck attempt ends by its revocation
			return task(failed, k.FailTask.Session, k.FailTask.Fence, k.FailTask.Task)
		}
	case *fsmpb.Command_TimeOutTask:
		return task(heartbeatMissed, k.TimeOutTask.Session, k.TimeOutTask.Fence, k.TimeOutTask.Task)
	case *fsmpb.Command_MarkFinished:
		return task(uploading, k.MarkFinished.Session, k.MarkFinished.Fence, k.MarkFinished.Task)
	case *fsmpb.Command_DetachSessions:
		e.kind, e.servingMS = serving, max(e.nowMS, k.DetachSessions.ServingMs)
		return e, true
	case *fsmpb.Command_SetLimit:
		e.kind, e.limit = limitSet, k.SetLimit.Limit
		return e, true
	case *fsmpb.Command_DeleteLimit:
		e.kind, e.limit = limitDeleted, k.DeleteLimit.Limit
		return e, true
	case *fsmpb.Command_ReleaseTask:
		return task(released, k.ReleaseTask.Session, k.ReleaseTask.Fence, k.ReleaseTask.Task)
	case *fsmpb.Command_WriteJournal:
		w := k.WriteJournal
		e.progressed = len(w.Records) > 0 || w.NextInput != nil
		switch {
		case a.Duplicate:
		case w.Suspend || w.NextInput != nil:
			return task(released, w.Session, w.Fence, w.Task)
		default:
			return task(saved, w.Session, w.Fence, w.Task)
		}
	case *fsmpb.Command_SaveTask:
		if !a.Duplicate {
			return task(saved, k.SaveTask.Session, k.SaveTask.Fence, k.SaveTask.Task)
		}
	}
	return e, false
}

// graphs returns the graph of each job created by SubmitJob. Jobs created by a schedule, a webhook
// or a batch are missing, so checks that need a graph skip them.
func graphs(all []event) map[fsm.JobID]*dag.Graph {
	decoded := map[string]*dag.Graph{}
	of := map[fsm.JobID]*dag.Graph{}
	for _, e := range all {
		if e.kind != submitted {
			continue
		}
		g := decoded[string(e.submit.Graph)]
		if g == nil {
			var err error
			if g, err = dag.Decode(e.submit.Graph); err != nil {
				continue // the state machine validated it when it accepted the job
			}
			decoded[string(e.submit.Graph)] = g
		}
		of[e.job] = g
	}
	return of
}

func decode(graph []byte) *dag.Graph {
	g, err := dag.Decode(graph)
	if err != nil {
		return nil
	}
	return g
}

func refOf(t *fsmpb.TaskRef) fsm.TaskRef {
	var id fsm.JobID
	copy(id[:], t.GetJob())
	return fsm.TaskRef{Job: id, Step: t.GetStep(), Shard: t.GetShard()}
}
