package unique

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/inputkey"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// ChangeInput wraps manage.ChangeInput. If the job's unique key was derived from its input, it also
// moves the job to the key of the new input.
//
// Additional refusals: EXISTS (another job holds the new key), CONFLICT (the key cannot be moved).
func (t Tx) ChangeInput(c *fsmpb.ChangeInput) txn.Answer {
	j := t.Lookup(c.Job)
	if j == nil || j.State.Ended() || c.Step != "" || !j.Opts.Unique.GetDerived() || !t.Since(meta.VersionQueueRules) {
		return manage.ChangeInput(t.Core(), c)
	}
	from, u := t.hashOf(j), proto.CloneOf(j.Opts.Unique)
	k := t.key(from)
	old := j.InputOf(t, j.ID)
	input := c.Input.GetInline()
	waits := t.JobHeld(j)
	if k == nil || k.Holder != j.ID && !waits {
		return manage.ChangeInput(t.Core(), c) // the job has already released the key
	}
	readable := old.Blob == nil && c.Input.GetBlob() == nil &&
		(u.Key == inputkey.OfBytes(old.Inline) || u.ByValue != "" && u.ByValue == inputkey.OfValue(old.Inline))
	if !readable || waits {
		return txn.Reject(refusal.CodeConflict, "job %s has a unique key derived from its input, which cannot follow a large or encrypted input "+
			"or change while the job waits for it: cancel the job and submit the new input", j.ID)
	}
	u.Key, u.ByValue = inputkey.OfBytes(input), inputkey.OfValue(input)
	to, taken := t.findKey(j.Namespace, j.Plan.Graph.Name, u)
	if taken != nil && to != from {
		return txn.Reject(refusal.CodeExists,
			"job %s holds the unique key of the new input: wait for it to finish, or cancel one of the two",
			taken.Holder)
	}
	a := manage.ChangeInput(t.Core(), c)
	k = t.key(from)
	if a.Refusal != nil || j.State.Ended() || to == from || k == nil || k.Holder != j.ID {
		return a
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(u)
	record.Must(err)
	j.SetUnique(encoded)
	moved := *k
	moved.Next, moved.queue = record.JobID{}, keyQueue{}
	if moved.until != 0 {
		t.SetTimer(moved.until, record.DutyUnique, record.TaskRef{Job: record.JobID(to)})
	}
	t.setKey(to, &moved)
	t.release(from, k)
	return a
}
