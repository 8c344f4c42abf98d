package worker

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

const (
	// MaxAttributes and MaxAttributeBytes limit the number and the total size of a job's
	// attributes. They are small because the attributes are rewritten with every change to the
	// job's record.
	MaxAttributes     = 32
	MaxAttributeBytes = 4 << 10
	// MaxViewBytes limits the size of one published view, and MaxViews the number of views of a
	// job.
	MaxViewBytes = 64 << 10
	MaxViews     = 16
)

// TellJob stores what a running task publishes about its job: search attributes, which are part of
// the job's options, and a view, a named document that clients can read. It implements
// sdk.SetAttributes and sdk.View.Publish.
//
// Refusals: STALE, CANCELED and INVALID as for SaveTask, TOO_LARGE.
//
// If repeated: the same values are stored again.
func TellJob(t *txn.Tx, c *fsmpb.TellJob) txn.Answer {
	ref, fence, _, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if r := txn.RequireVersion(t, meta.VersionManageJobs, "job attributes and views need"); r != nil {
		return txn.Answer{Refusal: r}
	}
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil || l.Revoked {
		return rejectLostLease(t, ref, fence, l, "publish attributes or views")
	}
	j := t.Job(ref.Job)
	all := maps.Clone(j.Opts.GetAttributes())
	if all == nil {
		all = make(map[string]string)
	}
	for name, value := range c.Attributes { // Order-independent: merges one map into another.
		if value == "" {
			delete(all, name)
		} else {
			all[name] = value
		}
	}
	if r := CheckAttributes(all); r != nil {
		return txn.Answer{Refusal: r}
	}
	if c.Show != "" {
		if r := publishView(t, j, c.Show, c.Value); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if !maps.Equal(all, j.Opts.GetAttributes()) {
		var entries []string
		for _, name := range slices.Sorted(maps.Keys(all)) {
			e := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), name)
			entries = append(entries, string(protowire.AppendString(protowire.AppendTag(e, 2, protowire.BytesType), all[name])))
		}
		j.SetOption(job.OptionAttributes, entries...)
	}
	t.MarkChanged(j)
	return txn.Answer{Job: j.ID, State: j.State}
}

// AppendStream stores values that a running task appends to output streams. It implements
// sdk.Stream.Append.
//
// Refusals: STALE, CANCELED and INVALID as for SaveTask, TOO_LARGE, CONFLICT (an earlier command of
// the attempt is missing).
//
// If repeated: it is acknowledged as Duplicate.
func AppendStream(t *txn.Tx, c *fsmpb.AppendStream) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionStreams, "output streams need"); r != nil {
		return txn.Answer{Refusal: r}
	}
	ref, fence, _, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil || l.Revoked {
		return rejectLostLease(t, ref, fence, l, "append to streams")
	}
	return stream.Append(t, ref, fence, c)
}

// rejectLostLease rejects an action of an attempt whose lease is nil or revoked.
func rejectLostLease(t *txn.Tx, ref record.TaskRef, f record.Fence, l *dispatch.Lease, action string) txn.Answer {
	if l != nil && l.Cause != job.CauseTimeout {
		return rejectAfterEnd(t, ref.Job, action)
	}
	t.Env.State.Stale++
	return txn.Reject(refusal.CodeStale, "the lease %s of task %s is no longer valid: stop this attempt", f, ref)
}

// CheckAttributes checks the names, number and total size of a job's attributes.
func CheckAttributes(all map[string]string) *refusal.Refusal {
	if len(all) > MaxAttributes {
		return refusal.New(refusal.CodeTooLarge,
			"the job would have %d attributes, the limit is %d: attributes are for searching; publish other data as a view", len(all), MaxAttributes)
	}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !dag.ValidName(name) {
			return refusal.New(refusal.CodeInvalid, "attribute %.64q: a name has 1 to 255 characters of A-Z a-z 0-9 . _ / -", name)
		}
		size += len(name) + len(all[name])
	}
	if size > MaxAttributeBytes {
		return refusal.New(refusal.CodeTooLarge,
			"the job's attributes would have %d bytes, the limit is %d: attributes are for searching; publish other data as a view", size, MaxAttributeBytes)
	}
	return nil
}

func keyView(id record.JobID, name string) []byte {
	return append(record.KeyData(id, record.PartShown), name...)
}

// publishView stores doc as the job's view with the given name, replacing an earlier one.
func publishView(t *txn.Tx, j *job.Job, name string, doc []byte) *refusal.Refusal {
	k := keyView(j.ID, name)
	switch {
	case !dag.ValidName(name):
		return refusal.New(refusal.CodeInvalid, "view %.64q: a name has 1 to 255 characters of A-Z a-z 0-9 . _ / -", name)
	case len(doc) == 0 || len(doc) > MaxViewBytes:
		return refusal.New(refusal.CodeTooLarge,
			"view %s has %d bytes, but must have 1 to %d: publish a summary and a reference to the rest", name, len(doc), MaxViewBytes)
	case t.Get(k) == nil:
		n := 0
		t.Scan(record.KeyData(j.ID, record.PartShown), func([]byte, []byte) bool { n++; return true })
		if n >= MaxViews {
			return refusal.New(refusal.CodeTooLarge, "job %s already has %d views, the maximum: combine some of them", j.ID, n)
		}
	}
	e := record.NewEncoder(16 + len(doc))
	e.Int(t.Now)
	e.Bytes(doc)
	t.Set(k, e)
	t.Spend(len(doc) / txn.WriteBytesPerCost)
	j.HasViews, j.Dirty = true, true
	return nil
}

// PublishedView is a named document that a job has published.
type PublishedView struct {
	Name string
	AtMS int64
	Doc  []byte
}

// ReasonLetFinish is the reason for which Python workers let the tasks of a canceled job finish, as
// Celery's revoke does. They stop them once the job has another reason.
const ReasonLetFinish = "revoked without terminate"

// rejectAfterEnd rejects an action of a task whose job has ended.
func rejectAfterEnd(t *txn.Tx, id record.JobID, action string) txn.Answer {
	reason := workflow.EndReason(t, id)
	r := refusal.New(refusal.CodeCanceled,
		"job %s has ended%s: it can no longer %s", id, refusal.ReasonSuffix(reason), action)
	if reason == ReasonLetFinish {
		r.Subcode = subcode.LetFinish
	}
	return txn.Answer{Refusal: r}
}
