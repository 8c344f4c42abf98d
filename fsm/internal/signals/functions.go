package signals

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A durable function accepts signals of any name into its job's inbox, because only its code knows
// which ones it will wait for. Package journal takes them out while the function waits.

// Oldest returns the arrival number of the oldest buffered signal with a name, or 0 if there is none.
func Oldest(t *txn.Tx, j *job.Job, name string) uint64 {
	if q := loadInbox(t, j).find(name); q != nil {
		return q.first
	}
	return 0
}

// TakeFor is like Take, and notes in a journal's entry what PutBackFrom needs beside the result.
func TakeFor(t *txn.Tx, j *job.Job, name string, e *job.Entry) (doc []byte) {
	in := loadInbox(t, j)
	q := in.find(name)
	e.Seq = q.first
	l := take(t, j, in, q)
	e.Direct = l.direct
	return l.doc()
}

// PutBackFrom is PutBack for the signal that an entry has received.
func PutBackFrom(t *txn.Tx, j *job.Job, name string, e *job.Entry) {
	in := loadInbox(t, j)
	l := bufferedSignal{name: name, value: e.Value.Inline, rendered: true, direct: e.Direct}
	buffer(t, in, name, e.Seq, l.encode())
	saveInbox(t, j, in)
}

// maxCarriedRequests is how many unanswered requests a job of several steps keeps when one of its
// functions continues as new. A later step may still reply to them, but one log entry concludes
// them all when the job ends.
const maxCarriedRequests = 1000

// FunctionContinued is called when a function of a job continues as new.
func FunctionContinued(t *txn.Tx, j *job.Job) {
	if len(j.Steps) == 1 {
		abandonConsumed(t, j)
	} else {
		abandonOldest(t, j, maxCarriedRequests)
	}
}

// wakeFunctions lets the suspended functions of a job look at its inbox.
func wakeFunctions(t *txn.Tx, j *job.Job) {
	for _, i := range j.Plan.Graph.FunctionSteps() {
		if j.Steps[i].State == record.TaskWaiting {
			t.SetPromptTimer(record.TimerChildJobs, j.Ref(uint32(i)))
		}
	}
}

// functionReceives reports whether a function of the job may still receive a signal, and whether
// one is waiting for it now.
func functionReceives(t *txn.Tx, j *job.Job, name string) (may, waits bool) {
	for _, i := range j.Plan.Graph.FunctionSteps() {
		state := j.Steps[i].State
		may = may || !state.Ended() || j.Plan.Graph.Again != nil
		waits = waits || (state == record.TaskWaiting && job.AwaitsSignal(t, j.Ref(uint32(i)), name))
	}
	return may, waits
}

// declaresFunction reports whether the defaults of a graph's tasks will make one of them a function.
func declaresFunction(t *txn.Tx, namespace string, g *dag.Graph) bool {
	declared := t.Env.Declarations().ForQueues(namespace)
	return slices.ContainsFunc(g.Steps, func(s dag.Step) bool {
		o, _ := declared(s.Task, s.Options.Queue)
		return o.Durable && s.Kind == dag.StepTask && s.Undo == nil && !s.Finally
	})
}

// HasBuffered reports whether a job has signals that no step has received.
func HasBuffered(t *txn.Tx, j *job.Job) bool { return loadInbox(t, j).count() > 0 }

// AwaitRequest returns a request of a job's namespace, or nil. If it is pending, its outcome will
// advance the given function of that job.
func AwaitRequest(t *txn.Tx, j *job.Job, function record.TaskRef, id record.KeyHash) *Request {
	q := loadRequest(t, id)
	if q == nil || q.Namespace != j.Namespace {
		return nil
	}
	if q.State == RequestPending && q.waiter != function {
		q.waiter = function
		saveRequest(t, id, q)
	}
	return q
}

// onlyLateSignals reports whether a job has a strict function, and none of its buffered signals has
// come with a submission. Their senders meant this job: a late "cancel" must not start another order.
func onlyLateSignals(t *txn.Tx, j *job.Job, in *inbox) bool {
	mayStart := func(q queue) bool { return q.plainFrom == 0 || q.first < q.plainFrom }
	return !slices.ContainsFunc(in.queues, mayStart) && isStrict(t, j)
}

// sendChecked is sendFromStep for a signal or request with a checksum. Its function may have sent
// it without recording that, and may have other code or data by now.
func sendChecked(t *txn.Tx, c *fsmpb.SendSignal, l *bufferedSignal, from txn.Origin) (a txn.Answer) {
	h := dedupHash(c.Namespace, c.Name, "", c.Key)
	switch earlier, repeated := repeated(t, c.Key, h, 0); {
	case repeated && earlier.sum != 0 && earlier.sum != c.Sum:
		return txn.Reject(refusal.CodeStale, "another message was sent with this key")
	case repeated && c.Request: // also when its outcome has expired
		id, r := requestID(t, c)
		return txn.Answer{Existing: true, Request: id, Refusal: r}
	case repeated:
		return txn.Answer{Existing: true}
	case c.Request:
		a = sendRequest(t, c, l, from)
	default:
		a = route(t, c, "", l, from)
	}
	if a.Refusal == nil {
		storeDedup(t, h, dedupRecord{namespace: c.Namespace, sum: c.Sum})
	}
	return a
}

// sendFromStep deduplicates a signal by its key alone. The step may be repeated when its address leads
// to another job, or to none.
func sendFromStep(t *txn.Tx, c *fsmpb.SendSignal, l *bufferedSignal, from txn.Origin) txn.Answer {
	h := dedupHash(c.Namespace, c.Name, "", c.Key)
	if _, yes := repeated(t, c.Key, h, 0); yes {
		return txn.Answer{Existing: true}
	}
	a := route(t, c, "", l, from)
	if a.Refusal == nil {
		rememberIn(t, c.Namespace, c.Key, h)
	}
	return a
}
