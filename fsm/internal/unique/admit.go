package unique

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// CheckOptions validates the unique-key options of a submission.
func CheckOptions(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *refusal.Refusal {
	u := o.Unique
	if !t.Since(meta.VersionKeyOrder) {
		return check(u, c, fsmpb.Unique_REJECT)
	}
	switch r := check(u, c, fsmpb.Unique_WAIT); {
	case r != nil:
		return r
	case (queues(u) || u.SharedScope != "") && (u.Mode != fsmpb.Unique_UNIQUE || u.Scope == fsmpb.Unique_UNTIL_START):
		return refusal.New(refusal.CodeInvalid,
			"the conflict policy wait and shared scopes need the mode unique, and a key that is held until the job is done")
	case u.SharedScope != "" && !dag.ValidName(u.SharedScope) && len(o.UndoOf) == 0:
		return refusal.New(refusal.CodeInvalid, "a shared scope must be 1 to 255 letters, digits and ._/-")
	// The other policies would return or cancel a job of another workflow.
	case u.SharedScope != "" && !queues(u) && u.OnConflict != fsmpb.Unique_REJECT:
		return refusal.New(refusal.CodeInvalid, "a shared scope needs the conflict policy wait or reject")
	case len(o.Parent) > 0:
		return checkChild(t, c, o)
	}
	return nil
}

// check validates a key. The argument newest is the last conflict policy that the cluster knows.
func check(u *fsmpb.Unique, c *fsmpb.SubmitJob, newest fsmpb.Unique_Conflict) *refusal.Refusal {
	needs := u.Mode == fsmpb.Unique_THROTTLE || u.Mode == fsmpb.Unique_DEBOUNCE
	switch {
	case !refusal.ValidName(u.Key) || (u.ByValue != "" && !refusal.ValidName(u.ByValue)):
		return refusal.New(refusal.CodeInvalid, "a unique key has 1 to 255 bytes without control characters: use a hash of a longer one")
	case u.Mode < fsmpb.Unique_UNIQUE || u.Mode > fsmpb.Unique_KEEP_LATEST ||
		u.Scope < fsmpb.Unique_UNTIL_DONE || u.Scope > fsmpb.Unique_UNTIL_START ||
		u.OnConflict < fsmpb.Unique_EXISTING || u.OnConflict > newest:
		return refusal.New(refusal.CodeInvalid, "mode, scope or conflict policy of the unique key are not known here")
	case u.PeriodMs < 0 || u.MaxMs < 0 || u.PeriodMs > dag.MaxDurationMS || u.MaxMs > dag.MaxDurationMS:
		return refusal.New(refusal.CodeInvalid, "the periods of a unique key are from 0 to %d ms", int64(dag.MaxDurationMS))
	case needs && u.PeriodMs == 0:
		return refusal.New(refusal.CodeInvalid, "throttle and debounce need a period above 0")
	case u.Mode == fsmpb.Unique_KEEP_LATEST && u.PeriodMs != 0, u.Mode != fsmpb.Unique_DEBOUNCE && u.MaxMs != 0:
		return refusal.New(refusal.CodeInvalid, "keep-latest has no period, and a maximum goes with debounce alone")
	case u.Mode == fsmpb.Unique_THROTTLE && u.OnConflict == fsmpb.Unique_REPLACE:
		return refusal.New(refusal.CodeInvalid,
			"a throttled submission cannot replace the job before it: use debounce for the last of several")
	case u.Mode == fsmpb.Unique_DEBOUNCE && c.NotBeforeMs != 0:
		return refusal.New(refusal.CodeInvalid, "debounce decides when the job starts: leave the start time out")
	}
	return nil
}

// Superseder is told of a job that is about to be canceled in favor of a later submission.
type Superseder func(t *txn.Tx, old *job.Job, by record.JobID)

// Admit applies the key's mode to a submission. If it returns true, the answer is final and no job
// is created. It must be the last admission check, because it may cancel the key's holder.
func Admit(t *txn.Tx, id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique, supersede Superseder) (txn.Answer, bool) {
	graph := t.Env.GraphHash(c.Graph)
	g, err := t.Graph(graph, c.Graph)
	record.Must(err) // it was decoded before
	h, k := findKey(t, c.Namespace, g.Name, u)
	if holder, ok := mergedEarlier(t, h, u, id); ok {
		return submit.AnswerExisting(t, holder), true
	}
	if k == nil {
		return txn.Answer{}, false
	}
	switch u.Mode {
	case fsmpb.Unique_DEBOUNCE:
		return debounce(t, id, c, u, h, k, supersede)
	case fsmpb.Unique_KEEP_LATEST:
		if !k.started && !k.draining && !t.Job(k.Holder).State.Ended() {
			replace(t, k.Holder, id, supersede)
		} else if !k.Next.IsZero() {
			replace(t, k.Next, id, supersede)
		}
		return txn.Answer{}, false
	}
	if holderIDReused(t, h, k) {
		return txn.Reject(refusal.CodeExists,
			"the unique key %q is throttled by job %s, which was purged; another job has its ID now", u.Key, k.Holder), true
	}
	if heldForAnother(t, k, u) {
		return txn.Reject(refusal.CodeExists,
			"job %s holds the unique key %q as a compensation or child of another job: use the conflict policy wait", k.Holder, u.Key), true
	}
	switch u.OnConflict {
	case fsmpb.Unique_WAIT:
		return txn.Answer{}, false
	case fsmpb.Unique_REJECT:
		return txn.Reject(refusal.CodeExists, t.StoredText(
			"job %s holds the unique key %q: wait for it to finish, or cancel it",
			"job %s has the unique key %q: wait for its end, or cancel it"), k.Holder, u.Key), true
	case fsmpb.Unique_REPLACE:
		if k.queue.count > 0 {
			return txn.Reject(refusal.CodeExists,
				"%d jobs are waiting for the unique key %q, so its holder cannot be replaced: use the conflict policy wait", k.queue.count, u.Key), true
		}
		if !k.Next.IsZero() {
			replace(t, k.Next, id, supersede)
		}
		if k.draining {
			return txn.Answer{}, false
		}
		replace(t, k.Holder, id, supersede)
		if u.ByValue != "" { // the key by bytes and the key by value may have different holders
			if _, k := findKey(t, c.Namespace, g.Name, u); k != nil && !k.draining {
				replace(t, k.Holder, id, supersede)
			}
		}
		return txn.Answer{}, false
	}
	return deduplicated(t, c, graph, k.Holder), true
}

// heldForAnother reports whether a submission would get a compensation job as its own, or would
// cancel a job that another one depends on.
func heldForAnother(t *txn.Tx, k *uniqueKey, u *fsmpb.Unique) bool {
	replaces := u.OnConflict == fsmpb.Unique_REPLACE && !k.draining
	if !t.Since(meta.VersionKeyOrder) || (!replaces && u.OnConflict != fsmpb.Unique_EXISTING) {
		return false
	}
	holder := t.Job(k.Holder)
	if holder == nil {
		return false
	}
	return len(holder.Opts.UndoOf) > 0 || (replaces && holder.Derived())
}

// deduplicated answers a submission with the existing job that has the given ID.
func deduplicated(t *txn.Tx, c *fsmpb.SubmitJob, graph record.GraphHash, id record.JobID) txn.Answer {
	t.Counters().Deduplicated++
	submit.RememberKey(t, c, graph, id)
	return submit.AnswerExisting(t, id)
}

// replace cancels a job in favor of a later one.
func replace(t *txn.Tx, old, by record.JobID, supersede Superseder) {
	j, reason := t.Job(old), "replaced by job "+by.String()
	if !j.State.Ended() || !t.Since(meta.VersionSettled) { // an ended holder's family is still at work
		supersede(t, j, by)
		t.Counters().Replaced++
		j.Reason = reason
		workflow.CancelUnfinished(t, j, "JOB_CANCELED")
		workflow.End(t, j, record.JobCanceled)
	}
	manage.CancelRetriedChildren(t, j, reason)
}

// Fields of JobOptions that are ignored when submissions are compared.
const (
	optionOtherBatches protowire.Number = 22
	optionHeaders      protowire.Number = 60
)

// Origin returns the origin under which quotas should treat a submission with a unique key. It
// changes nothing.
//
// A duplicate creates no job, so it is exempt from quotas (FromCluster). A submission that replaces
// an unfinished job does not increase the number of jobs. It gets the headroom of a webhook message
// (FromWebhook), which still limits the bytes that replaced jobs leave behind.
func Origin(t *txn.Tx, c *fsmpb.SubmitJob, u *fsmpb.Unique, from txn.Origin) txn.Origin {
	g, err := t.Graph(t.Env.GraphHash(c.Graph), c.Graph)
	record.Must(err) // it was decoded before
	_, k := findKey(t, c.Namespace, g.Name, u)
	switch {
	case k == nil || from == txn.FromCluster || queues(u):
		return from
	case u.Mode == fsmpb.Unique_DEBOUNCE && !sameSubmission(t, t.Job(k.Holder), c):
		return txn.FromWebhook
	case u.Mode == fsmpb.Unique_DEBOUNCE || (u.Mode != fsmpb.Unique_KEEP_LATEST && u.OnConflict != fsmpb.Unique_REPLACE):
		return txn.FromCluster
	case !k.Next.IsZero():
		return txn.FromWebhook
	}
	holder := t.Job(k.Holder)
	holderIsOver := holder == nil || holder.State.Ended()
	if k.draining || k.started || holderIsOver { // the submission replaces no unfinished job
		return from
	}
	return txn.FromWebhook
}

// sameSubmission reports whether a submission differs from a job only in its input and headers.
// Headers are ignored because tracing gives every submission different ones.
func sameSubmission(t *txn.Tx, j *job.Job, c *fsmpb.SubmitJob) bool {
	if j.Graph != t.Env.GraphHash(c.Graph) || j.RetainMS != c.RetainMs {
		return false
	}
	return bytes.Equal(j.Raw, c.Options) ||
		(t.Since(meta.VersionQueueRules) && bytes.Equal(withoutHeaders(j.Raw), withoutHeaders(c.Options)))
}

// withoutHeaders removes the fields headers and other_batches from encoded options, which must be
// valid.
func withoutHeaders(options []byte) (rest []byte) {
	for len(options) > 0 {
		field, _, size := protowire.ConsumeField(options)
		record.Must(protowire.ParseError(size))
		if field != optionHeaders && field != optionOtherBatches {
			rest = append(rest, options[:size]...)
		}
		options = options[size:]
	}
	return rest
}
