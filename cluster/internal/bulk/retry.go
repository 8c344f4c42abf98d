package bulk

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/retrywarning"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/unique"
)

// View.MayRetry says whether a job can be retried now, but an operation reaches it later. So a dry
// run counts a job as rejected only if its obstacle stays. If the outcome depends on timing, it
// counts the job and says so, because too low a count would hide work that is repeated.

// outcome is what a dry run expects of the retry of one job.
type outcome int

const (
	retried outcome = iota
	doubtful
	rejected
	rejectedUntilCompensated
)

// These are parts of the messages of rejections, which have no codes of their own. The state
// machine stores them, so they do not change. A rejection that is not listed counts as doubtful.
var (
	// neverRuns marks a job that not even the retry of its parent resumes.
	neverRuns = []string{"is no longer part of job", "had no more use for it", "was replaced by", "was quarantined"}
	// needsAncestor marks a job that can run only through the retry of an ancestor.
	needsAncestor = []string{
		"its result is no longer needed", "has compensated the steps before it", "a saga that was rolled back",
		"which runs under the unique key", tolerated,
	}
)

const (
	tolerated      = "has tolerated its failure"
	awaitsAncestor = "whose compensation has not finished"
	awaitsSchedule = "runs must not overlap"
)

// conflicts reports whether a rejection, which may be nil, is a conflict with one of some phrases.
func conflicts(r *fsm.Refusal, phrases ...string) bool {
	if r == nil || r.Code != fsm.CodeConflict {
		return false
	}
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(r.Message, phrase) })
}

// addRetry is add for a job that a retry has selected.
func (p *page) addRetry(c fsm.Candidate) {
	expected, why := p.predict(c)
	if expected == rejected || expected == rejectedUntilCompensated {
		p.res.Rejected++
		p.res.LastRejection = why
		if expected == rejected {
			return
		}
		// Somebody may fix the compensation before the operation reaches the job.
		if warning := c.RetryWarning(nil); warning != "" {
			p.warn(c, retrywarning.IfCompensated+warning)
		}
		return
	}
	if contested := p.claimKey(c); contested && expected == retried {
		expected = doubtful
		why = "another selected job has the same unique key, and may still be running"
	}
	p.count(c)
	p.addSample(c)
	p.effects.add(c)
	if expected == doubtful {
		p.addDoubt(c, why)
	} else {
		p.warn(c, c.RetryWarning(nil))
	}
}

// addDoubt says that a counted job may be rejected. A client shows only one warning, so it calls
// its count an upper bound if there is any.
func (p *page) addDoubt(c fsm.Candidate, why string) {
	doubt := retrywarning.MayBeRejected + wording.Text(why)
	switch warning := c.RetryWarning(nil); {
	case warning != "":
		p.warn(c, warning+"; "+doubt)
	case p.effects.warnedEarlier: // a client of 0.8 would replace that warning with this one
		p.res.Warned++
	default:
		p.warn(c, doubt)
	}
}

// predict returns the outcome of a selected job, and the reason unless that is retried. It does not
// consider the keys that other selected jobs will take.
func (p *page) predict(c fsm.Candidate) (expected outcome, why string) {
	r := p.view.MayRetry(c.ID)
	if r == nil {
		return retried, ""
	}
	why = r.Message
	switch {
	case conflicts(r, neverRuns...), staysTolerated(c, r):
		return rejected, why
	case p.staysStuck(c), conflicts(r, awaitsAncestor) && p.staysStuckAbove(c):
		return rejectedUntilCompensated, why
	case conflicts(r, needsAncestor...) && !c.Compensates() && !p.retriesAbove(c):
		return rejected, why
	case p.named != nil: // a call for one job does not wait
	case conflicts(r, awaitsSchedule), r.Code == fsm.CodeExists && p.heldByOlder(c):
		return retried, ""
	}
	return doubtful, why
}

// staysTolerated reports whether r rejects a job for a tolerated failure that no retry takes back.
// The retry of a durable function may, by dropping the entries that have handled the failure.
func staysTolerated(c fsm.Candidate, r *fsm.Refusal) bool {
	return conflicts(r, tolerated) && !belowFunction(c)
}

// belowFunction reports whether a finished ancestor of a job has a durable function.
func belowFunction(c fsm.Candidate) bool {
	parent, ok := c.Above()
	if !ok {
		return false
	}
	cut, rejection := parent.Rewind("") // it returns neither for a job without a function
	return cut != nil || rejection != "" || belowFunction(parent)
}

// hasStuckCompensation reports whether the compensation job of a job has failed or was canceled,
// or a stuck compensation is still owed to the job.
func hasStuckCompensation(c fsm.Candidate) bool {
	by, ok := c.CompensationJob()
	return (ok && by.State().Ended() && by.State() != fsm.JobSuccess) || c.OwedCompensation()
}

// staysStuck reports whether a job's compensation is stuck, and is not retried before the job is.
func (p *page) staysStuck(c fsm.Candidate) bool {
	by, ok := c.CompensationJob()
	mayComeFirst := p.named != nil || slices.Compare(by.ID[:], c.ID[:]) < 0
	return hasStuckCompensation(c) && !(ok && mayComeFirst && p.effects.selects(by))
}

func (p *page) staysStuckAbove(c fsm.Candidate) bool {
	parent, ok := c.Above()
	return ok && (p.staysStuck(parent) || p.staysStuckAbove(parent))
}

// retriesAbove reports whether the retry of a selected ancestor may resume a job. That also passes
// through a detached parent, or one that is not selected itself.
func (p *page) retriesAbove(c fsm.Candidate) bool {
	id := c.ParentID()
	if retries, known := p.retriedParents[id]; known || id.IsZero() {
		return retries
	}
	p.retriedParents[id] = false // clients choose IDs, so reused ones could form a cycle
	p.retriedParents[id] = p.testJob(id, func(parent fsm.Candidate) bool {
		if !p.effects.selects(parent) {
			return p.retriesAbove(parent)
		}
		expected, _ := p.predict(parent)
		return expected == retried || expected == doubtful
	})
	return p.retriedParents[id]
}

// leftBehind reports whether a retry may not reach a child job through its selected ancestor.
func (p *page) leftBehind(c fsm.Candidate) bool {
	if p.Action != fsmpb.Bulk_RETRY {
		return false
	}
	r := p.view.MayRetry(c.ID)
	return conflicts(r, neverRuns...) || conflicts(r, tolerated) || !p.retriesAbove(c)
}

// testJob returns the result of f for a job, or false if that was deleted.
func (p *page) testJob(id fsm.JobID, f func(fsm.Candidate) bool) bool {
	passed, err := p.relatives(id, f)
	if !errors.Is(err, fsm.ErrNotFound) {
		p.fault = cmp.Or(p.fault, err)
	}
	return passed
}

// familyKey returns the top-level job of c, its unique key or nil, and the hash of that.
func (p *page) familyKey(c fsm.Candidate) (top fsm.Candidate, key *fsmpb.Unique, hash [idBytes]byte) {
	for ok := true; ok; c, ok = c.Above() {
		top = c
	}
	options, err := p.view.Options(top.ID)
	p.fault = cmp.Or(p.fault, err)
	key = options.GetUnique()
	if key == nil || key.Mode == fsmpb.Unique_THROTTLE || key.Mode == fsmpb.Unique_DEBOUNCE {
		return top, nil, hash // those modes limit only submissions
	}
	return top, key, unique.UniqueHash(p.namespace, top.Workflow(), key)
}

// heldByOlder predicts unique.HeldByOlder, for which an operation waits.
func (p *page) heldByOlder(c fsm.Candidate) bool {
	top, key, hash := p.familyKey(c)
	if key.GetMode() != fsmpb.Unique_KEEP_LATEST {
		return false
	}
	stored := p.view.Disk.Get(unique.KeyUnique(hash))
	if stored == nil {
		return false
	}
	line := unique.DecodeUniqueKey(stored)
	createdMS := top.Summary().CreatedMS
	isOlder := func(holder fsm.Candidate) bool { return holder.Summary().CreatedMS < createdMS }
	return line.Next.IsZero() && p.testJob(line.Holder, isOlder)
}

// claimKey notes that a retry takes the unique key of a job's family. It reports whether the retry
// of another family takes it first, and this one would not wait for it.
func (p *page) claimKey(c fsm.Candidate) (contested bool) {
	top, key, hash := p.familyKey(c)
	waits := key.GetMode() == fsmpb.Unique_KEEP_LATEST && p.named == nil
	if key == nil || waits {
		return false
	}
	isMember := top.ID != c.ID
	if p.effects.counted[fsm.JobID(hash)] {
		queues := key.OnConflict == fsmpb.Unique_WAIT && !isMember
		return !queues && !p.effects.counted[top.ID]
	}
	p.effects.carry(fsm.JobID(hash))
	if isMember { // the other members run under the same claim
		p.effects.carry(top.ID)
	}
	return false
}
