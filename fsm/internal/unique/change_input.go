package unique

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// ChangeInput wraps manage.ChangeInput. If the job's unique key was derived from its input, it also
// moves the job to the key of the new input.
//
// Additional refusals: EXISTS (another job holds the new key), CONFLICT (the key cannot be moved).
func ChangeInput(t *txn.Tx, c *fsmpb.ChangeInput) txn.Answer {
	j := t.Lookup(c.Job)
	changesJobInput := j != nil && !j.State.Ended() && c.Step == ""
	if !changesJobInput || !j.Opts.Unique.GetDerived() || !t.Since(meta.VersionQueueRules) {
		return manage.ChangeInput(t, c)
	}
	from, u := hashOf(j), proto.CloneOf(j.Opts.Unique)
	k := readKey(t, from)
	old := j.InputOf(t, j.ID)
	input := c.Input.GetInline()
	waits := JobHeld(t, j)
	if k == nil || (k.Holder != j.ID && !waits) {
		return manage.ChangeInput(t, c) // the job has already released the key
	}
	readable := c.Input.GetBlob() == nil && derivedFrom(u, old)
	if !readable || waits {
		return txn.Reject(refusal.CodeConflict, "job %s has a unique key derived from its input, which cannot follow a large or encrypted input "+
			"or change while the job waits for it: cancel the job and submit the new input", j.ID)
	}
	u.Key, u.ByValue = portable.InputKeyOfBytes(input), portable.InputKeyOfValue(input)
	to, taken := findKey(t, j.Namespace, j.Plan.Graph.Name, u)
	if taken != nil && to != from {
		return txn.Reject(refusal.CodeExists,
			"job %s holds the unique key of the new input: wait for it to finish, or cancel one of the two",
			taken.Holder)
	}
	a := manage.ChangeInput(t, c)
	k = readKey(t, from)
	stillHolds := !j.State.Ended() && k != nil && k.Holder == j.ID
	if a.Refusal != nil || to == from || !stillHolds {
		return a
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(u)
	record.Must(err)
	j.SetUnique(encoded)
	moved := *k
	moved.Next, moved.queue = record.JobID{}, keyQueue{}
	if moved.until != 0 {
		t.SetTimer(moved.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(to)})
	}
	setKey(t, to, &moved)
	release(t, from, k)
	return a
}

// derivedFrom reports whether a key can be computed from a stored input, which is not the case if
// that is large or encrypted.
func derivedFrom(u *fsmpb.Unique, input job.Value) bool {
	if input.Blob != nil {
		return false
	}
	return u.Key == portable.InputKeyOfBytes(input.Inline) || (u.ByValue != "" && u.ByValue == portable.InputKeyOfValue(input.Inline))
}

// RetryJob wraps the handler retry. If a job gets a new input and its unique key was derived from
// the old one, the retry takes the key of the new input. So it cannot run beside a job that someone
// has submitted with the same correction.
func RetryJob(t *txn.Tx, c *fsmpb.RetryJob, retry func() txn.Answer) txn.Answer {
	if len(c.Input) == 0 || c.From != nil || !t.Since(meta.VersionRetryInput) {
		return retry()
	}
	j := t.Lookup(c.Job)
	isIdle := j != nil && !j.Active(t)
	replacesInput := isIdle && manage.ReplacesJobInput(t, j, c.Step)
	if !replacesInput || !j.Opts.Unique.GetDerived() || !derivedFrom(j.Opts.Unique, j.InputOf(t, j.ID)) {
		return retry()
	}
	if k := readKey(t, hashOf(j)); k != nil && k.Holder == j.ID { // as a throttle key is, for its period
		return retry()
	}
	u := proto.CloneOf(j.Opts.Unique)
	u.Key = portable.InputKeyOfBytes(c.Input)
	u.ByValue = portable.InputKeyOfValue(c.Input)
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(u)
	record.Must(err)
	raw, options := j.Raw, j.Opts
	j.SetUnique(encoded)
	a := retry()
	if a.Refusal != nil {
		j.Raw = raw
		j.Opts = options
	}
	return a
}
