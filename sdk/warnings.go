package sdk

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// unitRule rejects a limit that looks like a number without its unit, as in Timeout(30).
const unitRule = "the duration must be at least 1ms: did you leave out its unit, such as time.Second?"

// checkUnit only warns about such a delay, because one from time.Until may rightly be that short. It
// must be called by the function that takes the delay.
func checkUnit(option string, d time.Duration) {
	if lacksUnit(d) {
		warnOfUnit(option, d, caller(2))
	}
}

func lacksUnit(d time.Duration) bool { return d > 0 && d < time.Millisecond }

func warnOfUnit(option string, d time.Duration, at string) {
	warn.Once(slog.Default(), at,
		"fanfold: a duration is below the resolution of 1 ms: did you leave out its unit, such as time.Second?",
		"option", option, "duration", d, "at", at)
}

// A job whose task no worker runs would make Await hang without a word. So the client asks the
// cluster about the jobs that have been awaited for a while. One timer serves all of a client's
// waiters, and it examines only a few per second, however many there are. It also pauses in
// proportion to the number of waiting clients, which limits the cost of them all.

const (
	// firstDiagnosis is how long a job is awaited before it is examined, and how much later a reason
	// is confirmed before it is logged. A worker that is starting or restarting causes no warning.
	firstDiagnosis = 2 * time.Second
	// minDiagnosed is the shortest timeout whose error is worth a request.
	minDiagnosed      = 400 * time.Millisecond
	diagnosesPerRound = 4
	// pausePerWaiter makes all clients of a node together examine about 25 jobs a second.
	pausePerWaiter   = 40 * time.Millisecond
	maxReasonsLogged = 100
	maxChildDepth    = 32
)

// diagnoses is the part of an awaiter that examines jobs. The awaiter's mutex guards it.
type diagnoses struct {
	timer     *time.Timer
	due       time.Time // of the timer; zero: it is not set
	notBefore time.Time // limits the rate of rounds
	running   bool
	denied    bool            // the client's token may not ask
	logged    map[string]bool // reasons, since the client was last without waiters
}

// stuckReason says why a job makes no progress.
type stuckReason struct {
	text     string // "": no reason is known
	failure  bool   // it is an ordinary failed attempt
	quiet    bool   // that failure explains a timeout, but deserves no warning
	finished bool   // the job has finished or is gone, so only its result is missing
}

// diagnosis is the part of a waiter that says why its job is stuck. The awaiter's mutex guards it.
type diagnosis struct {
	began    time.Time
	deadline time.Time // zero: none
	due      time.Time // of the next examination
	reason   stuckReason
	since    time.Time // when the reason was first seen
	logged   bool
	// failureLogged is apart from logged, so that neither kind of warning suppresses the other.
	failureLogged bool
}

// schedule sets the time of the next examination. The pauses grow with the wait, and one
// examination shortly precedes the deadline, whose error is not to wait for a request.
func (d *diagnosis) schedule(now time.Time) {
	d.due = now.Add(max(firstDiagnosis, now.Sub(d.began)/4))
	if d.reason.text != "" && !d.logged && !d.reason.failure {
		d.due = now.Add(firstDiagnosis)
	}
	if timeout := d.deadline.Sub(d.began); timeout >= minDiagnosed {
		last := d.deadline.Add(-min(timeout/2, time.Second))
		if last.After(now) && last.Before(d.due) {
			d.due = last
		}
	}
}

// diagnoseAt makes a round start at the given time, unless one starts earlier. Precondition: mu is
// held.
func (a *awaiter) diagnoseAt(due time.Time) {
	d := &a.diagnoses
	if due.Before(d.notBefore) {
		due = d.notBefore
	}
	switch {
	case d.running || d.denied || (!d.due.IsZero() && !due.Before(d.due)):
		return
	case d.timer == nil:
		d.timer = time.AfterFunc(time.Until(due), a.diagnose)
	default:
		d.timer.Reset(time.Until(due))
	}
	d.due = due
}

// diagnose is one round of examinations.
func (a *awaiter) diagnose() {
	ids, ok := a.beginRound()
	if !ok {
		return
	}
	each := time.Second / diagnosesPerRound
	defer func() { a.endRound(each * time.Duration(max(len(ids), 1))) }()
	for _, id := range ids {
		reason, waiters, err := a.client.whyStuck(id)
		each = max(each, time.Duration(waiters)*pausePerWaiter)
		if reason.finished {
			a.recoverResult(id)
		}
		switch {
		case !a.noteReason(id, reason, isDenied(err)):
		case reason.failure:
			a.client.log.Warn("a task of an awaited job has failed, and will be retried",
				"job", id, "reason", reason.text)
		default:
			a.client.log.Warn("an awaited job cannot proceed; `fanfold explain` has the details",
				"job", id, "reason", reason.text)
		}
	}
}

// beginRound returns the jobs whose examinations are most overdue. ok is false if a round is
// running.
func (a *awaiter) beginRound() (ids []string, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.diagnoses.running {
		return nil, false
	}
	a.diagnoses.running, a.diagnoses.due = true, time.Time{}
	now := time.Now()
	var dues []time.Time // of ids, ascending
	for id, all := range a.waiting {
		due := slices.MinFunc(all, func(x, y *waiter) int { return x.due.Compare(y.due) }).due
		if i, _ := slices.BinarySearchFunc(dues, due, time.Time.Compare); i < diagnosesPerRound && !due.After(now) {
			dues, ids = slices.Insert(dues, i, due), slices.Insert(ids, i, id)
			dues, ids = dues[:min(len(dues), diagnosesPerRound)], ids[:min(len(ids), diagnosesPerRound)]
		}
	}
	return ids, true
}

func (a *awaiter) endRound(pause time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d := &a.diagnoses
	d.running, d.notBefore = false, time.Now().Add(pause)
	if len(a.waiting) == 0 || a.client.life.Err() != nil {
		d.logged = nil
		return
	}
	var next time.Time
	for _, all := range a.waiting {
		for _, w := range all {
			if next.IsZero() || w.due.Before(next) {
				next = w.due
			}
		}
	}
	a.diagnoseAt(next)
}

// noteReason records the outcome of an examination, and reports whether to log it.
func (a *awaiter) noteReason(id string, reason stuckReason, denied bool) (log bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d, now := &a.diagnoses, time.Now()
	d.denied = d.denied || denied
	for _, w := range a.waiting[id] {
		if w.reason.text == "" || w.reason.failure {
			w.since = now
		}
		w.reason = reason
		confirmed := now.Sub(w.since) >= firstDiagnosis || isStoreProblem(reason.text)
		switch {
		case reason.quiet:
		case reason.failure:
			log = log || !w.failureLogged
			w.failureLogged = true
		case reason.text != "" && !w.logged && confirmed:
			w.logged, log = true, true
		}
		w.schedule(now)
	}
	if !log || d.logged[reason.text] || len(d.logged) >= maxReasonsLogged {
		return false
	}
	if d.logged == nil {
		d.logged = make(map[string]bool)
	}
	d.logged[reason.text] = true
	return true
}

func isStoreProblem(reason string) bool {
	return strings.Contains(reason, mapreduce.StoreAdvice) || strings.Contains(reason, mapreduce.CredentialsAdvice)
}

// mayRunMapReduce reports whether a step has the name of one that calls mappers or reducers. Those
// are deterministic, so their first failure usually foretells the job's, minutes later.
func mayRunMapReduce(step string) bool {
	importsData := dataPackage != nil
	return importsData && slices.Contains([]string{"scan", "plan", "map", "reduce"}, path.Base(step))
}

// whyStuck returns why a job, or a job that it waits for, makes no progress. It also returns
// the number of clients that wait at the node.
func (c *Client) whyStuck(id string) (reason stuckReason, waiters int, err error) {
	ctx, cancel := context.WithTimeout(c.life, firstDiagnosis)
	defer cancel()
	for depth := 0; id != "" && depth < maxChildDepth; depth++ {
		var e *Explanation
		err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			ctx, call := connect.NewClientContext(ctx)
			res, err := api.ExplainTask(ctx, &apiv1.ExplainTaskRequest{Id: id, Namespace: c.cfg.Namespace})
			if err == nil {
				e = res
				waiters, _ = strconv.Atoi(call.ResponseHeader().Get(wire.WaitersHeader))
			}
			return err
		})
		if depth == 0 && (errors.Is(err, ErrNotFound) || State(e.GetJobState()).Ended()) {
			return stuckReason{finished: true}, waiters, nil
		}
		if err != nil || e.GetStale() {
			return stuckReason{}, waiters, err
		}
		id = ""
		for _, r := range e.GetReasons() {
			switch r.GetCode() {
			case "NO_WORKER", "DEADLOCK", "HELD":
				return stuckReason{text: r.GetText()}, waiters, nil
			case "RETRY":
				if isStoreProblem(r.GetText()) {
					return stuckReason{text: r.GetText()}, waiters, nil
				}
				if r.GetSubcode() == subcode.AttemptFailed {
					reason = stuckReason{text: r.GetText(), failure: true, quiet: !mayRunMapReduce(e.GetStep())}
				}
			case "WAITING", "AWAITING":
				id = r.GetJob()
			}
		}
	}
	return reason, waiters, nil
}
