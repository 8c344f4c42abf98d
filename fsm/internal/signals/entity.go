package signals

import (
	"bytes"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// An entity is a job with a unique key that is started by signal-with-start: each signal carries
// the job's submission. A signal that arrives just after the job ends starts the next job for the
// key. For consistency, a signal that arrived just before the end and was not consumed does the
// same. Other jobs never get a successor, because a second "approve" must not run an order twice.

// keepSubmission stores the submission from which an entity's next job would start.
func keepSubmission(t *txn.Tx, j *job.Job, c *fsmpb.SubmitJob, opts *fsmpb.JobOptions) {
	input, ok := payload.SubmittedInput(t, c)
	if !ok { // a repeated submission need not upload its input again
		return
	}
	opts = proto.CloneOf(opts)
	opts.Batch = nil // the batch may have finished by then
	kept := &fsmpb.SubmitJob{Input: &fsmpb.Value{Inline: input}, NotBeforeMs: c.NotBeforeMs, RetainMs: c.RetainMs, Options: marshal(opts)}
	if t.Env.GraphHash(c.Graph) != j.Graph {
		kept.Graph = c.Graph
	}
	b := marshal(kept)
	t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
	if !bytes.Equal(b, t.Get(keySubmission(j.ID))) {
		t.Set(keySubmission(j.ID), b)
	}
}

func marshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	record.Must(err)
	return b
}

// JobEnded deletes a job's approval links. Its buffered signals stay, unless it is an entity and
// its next job inherits them. Its other requests get their outcome.
func JobEnded(t *txn.Tx, j *job.Job) {
	if !j.Plan.Graph.Listens() {
		return
	}
	if !t.Since(meta.VersionSignalBuffers) {
		dropAll(t, j, record.PartSignal, record.PartLink)
		return
	}
	dropAll(t, j, record.PartLink)
	consumed := j.State == record.JobSuccess && putBackInterrupted(t, j)
	abandonConsumed(t, j)
	in := loadInbox(t, j)
	direct := setAsideDirect(t, j, in)
	// Start no successor if the job consumed no signal and received none beyond those it started
	// with: the successor would do the same, forever.
	n := in.count()
	isFinishedEntity := j.State == record.JobSuccess && j.Opts.Unique != nil
	hasNewWork := n > 0 && (consumed || n != in.inherited)
	if isFinishedEntity && hasNewWork && !onlyLateSignals(t, j, in) {
		startNext(t, j, in)
	}
	if direct.count() > 0 {
		moveSignals(t, direct, in)
		saveInbox(t, j, in)
	}
	dropBuffered(t, j)
}

// dropAll deletes the records in the given parts of a job's data.
func dropAll(t *txn.Tx, j *job.Job, parts ...byte) {
	var keys [][]byte
	for _, part := range parts {
		low := record.KeyData(j.ID, part)
		t.Ascend(low, record.PrefixEnd(low), max(bufferMax, linksMax), func(k, _ []byte) { keys = append(keys, bytes.Clone(k)) })
	}
	for _, k := range keys {
		t.Del(k)
	}
	t.Spend(txn.KeyCost * len(keys))
}

// startNext submits an entity's next job and moves the buffered signals to it. If the submission is
// rejected, the signals stay with the ended job, whose status shows them.
func startNext(t *txn.Tx, j *job.Job, in *inbox) {
	b := t.Get(keySubmission(j.ID))
	if b == nil {
		return
	}
	kept := new(fsmpb.SubmitJob)
	record.Must(proto.Unmarshal(b, kept))
	id, stable := submit.StableIDIn(t, j, "next "+string(in.next[:]))
	if !stable {
		id = job.DerivedID(t.Wall, "next", string(j.ID[:]), strconv.FormatUint(t.Index, 10))
	}
	c := proto.CloneOf(kept)
	c.Job, c.Namespace = id[:], j.Namespace
	if len(c.Graph) == 0 {
		c.Graph = t.MustGet(record.KeyGraph(j.Graph))
	}
	a := submit.SubmitFromCluster(t, c)
	if a.Refusal != nil {
		return
	}
	next := t.Job(a.Job) // may be an existing job, if the key expired and another job took it
	if next == nil || next.State.Ended() || !next.Plan.Graph.Listens() {
		return
	}
	heir := loadInbox(t, next)
	moveSignals(t, in, heir)
	heir.inherited = 0
	if !a.Existing {
		kept.Graph = nil // the new job stores the graph itself
		t.Set(keySubmission(next.ID), marshal(kept))
		t.Spend(len(b) / txn.WriteBytesPerCost)
		heir.inherited = heir.count()
		heir.origin, heir.originMS = in.chain(j)
	}
	in.next = next.ID
	saveInbox(t, j, in)
	saveInbox(t, next, heir)
	t.SetPromptTimer(record.TimerJobSignals, record.TaskRef{Job: next.ID})
}

// chain returns the ID and creation time of the first job in the chain of jobs whose signals j has
// inherited. That is j itself if it inherited none.
func (in *inbox) chain(j *job.Job) (origin record.JobID, sinceMS int64) {
	if in.origin.IsZero() {
		return j.ID, j.CreatedMS
	}
	return in.origin, in.originMS
}

// moveSignals empties one inbox into another.
func moveSignals(t *txn.Tx, from, to *inbox) {
	for _, q := range from.queues {
		if to.find(q.name) == nil {
			to.queues = append(to.queues, q)
			continue
		}
		to.find(q.name).plainFrom = 0
		for q.count > 0 {
			seq, l := unbuffer(t, &q)
			buffer(t, to, q.name, seq, l.encode())
		}
	}
	from.queues = nil
}
