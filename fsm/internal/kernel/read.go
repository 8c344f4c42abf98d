package kernel

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// JobHead returns a job's namespace and state as last committed, or ErrNotFound.
func (m *Machine) JobHead(id record.JobID) (namespace string, s record.JobState, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return "", 0, err
	}
	defer m.Readers.Leave()
	return m.reads.JobHead(id)
}

// UnclaimedBlob returns the size and the checksum of what has been stored of a blob, as last
// committed. It refuses a blob that belongs to a job.
func (m *Machine) UnclaimedBlob(id record.BlobID) (size int, sum []byte, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return 0, nil, err
	}
	defer m.Readers.Leave()
	raw := m.reads.Get(record.KeyBlob(id))
	if raw == nil {
		return 0, nil, nil
	}
	b := job.DecodeBlob(raw)
	if !b.Owner.IsZero() {
		return 0, nil, refusal.New(refusal.CodeConflict, "blob %x is in use: upload under a new id", id[:])
	}
	all := b.Sum()
	return int(b.Size), all[:], nil
}

// Submitted reports, for each submission, whether an applied submission has the same job ID or
// idempotency key. It does not commit the write buffer.
func (m *Machine) Submitted(all []*fsmpb.SubmitJob) (known []bool, err error) {
	defer record.Catch(&err)
	if err := m.Readers.Enter(); err != nil {
		return nil, err
	}
	defer m.Readers.Leave()
	m.applying.Lock()
	defer m.applying.Unlock()
	get := m.Disk.Get
	if m.Tx != nil {
		get = m.Tx.Get
	}
	known = make([]bool, len(all))
	for i, c := range all {
		if id, ok := record.JobIDOf(c.Job); ok && !m.RecentIDs.IsNew(id) {
			j := m.Jobs[id]
			known[i] = (j != nil && !j.Purged) || (j == nil && get(record.KeyJob(id)) != nil)
		}
		known[i] = known[i] || (c.Key != "" && get(record.KeyUserKey(submit.KeyHash(c.Namespace, c.Key))) != nil)
	}
	return known, nil
}

// Ancestry returns a reader of the families of jobs.
func (v *View) Ancestry() manage.StoredAncestry {
	return manage.StoredAncestry{Committed: v.Disk, Graphs: &v.Machine.Graphs, Version: v.State.Version}
}

// MayRetry returns the refusal that RetryJob would give for an existing job, or nil. It leaves out
// those that depend on the task types and worker versions in use, which only Apply knows.
func (v *View) MayRetry(id record.JobID) *refusal.Refusal {
	a := v.Ancestry()
	j := a.Job(id)
	r := j.MayRetry()
	if r == nil && a.Since(meta.VersionRerun) {
		r = manage.MayRetryChild(a, j)
	}
	if r == nil {
		r = manage.MayRetryReplaced(a, j)
	}
	if r == nil {
		r = v.Machine.features.WouldReopen(v, a, j)
	}
	return r
}

// PlanRewind is manage.PlanRewind for an existing job.
func (v *View) PlanRewind(id record.JobID, cut *fsmpb.JournalCut) (*manage.Rewind, *refusal.Refusal) {
	a := v.Ancestry()
	return manage.PlanRewind(a, a.Job(id), cut)
}

// Descends reports whether a job is ancestor itself or one of its attached descendants.
func (v *View) Descends(id, ancestor record.JobID) bool {
	return manage.Descends(v.Ancestry(), id, ancestor)
}

// Render writes the value of an expression over a job's input and results to w. expr selects the
// expression from the job's graph.
func (m *Machine) Render(w io.Writer, d job.Committed, id record.JobID, expr func(*dag.Graph) (*dag.Expr, error)) (err error) {
	defer record.Catch(&err)
	b := d.Get(record.KeyJob(id))
	if b == nil {
		return job.ErrNotFound
	}
	s := m.sourceOf(d, id, b)
	e, err := expr(s.Graph)
	if err != nil {
		return err
	}
	if doc, ok := s.Stored(e); ok {
		_, err := w.Write(doc)
		return err
	}
	return dag.Render(w, e, s)
}

// sourceOf returns a Source for the input and results of a stored job, whose encoded record is b.
func (m *Machine) sourceOf(d job.Committed, id record.JobID, b []byte) job.Source {
	s := job.Source{R: d, ID: id, Graph: m.Graphs.Get(d, job.GraphOf(b)), Work: d.Work}
	if job.IsSingleTask(s.Graph) {
		s.InlineValues = job.DecodeJob(id, b).InlineValues
	}
	return s
}

// ErrUnreadableInput means that a job's records do not yield the input of one of its tasks. Unlike
// a fault of the store, it is the same on every node and in every attempt.
var ErrUnreadableInput = errors.New("the task's input cannot be read")

// TaskInput writes the input of a task, as read from d, to w. It returns ErrNotFound if the job or
// the task does not exist.
func (m *Machine) TaskInput(w io.Writer, d job.Committed, ref record.TaskRef) error {
	b := d.Get(record.KeyJob(ref.Job))
	if b == nil {
		return job.ErrNotFound
	}
	s := m.sourceOf(d, ref.Job, b)
	if int(ref.Step) >= s.Graph.Len() {
		return job.ErrNotFound
	}
	var tk *job.Task
	if !s.Graph.Step(dag.StepID(ref.Step)).Single() {
		b := d.Get(record.KeyTask(ref))
		if b == nil {
			return job.ErrNotFound
		}
		tk = job.DecodeTask(b)
	}
	if e := &s.Graph.Step(dag.StepID(ref.Step)).Input; tk != nil || (e.Op != dag.OpInput && e.Op != dag.OpStep) {
		// Use the value cache, because other tasks read other parts of the same values.
		d.Values = m.Values
		s.R, s.Values = d, m.Values
	}
	return s.WriteTaskInput(w, ref, tk)
}

// TaskInputBytes returns the input of a leased task. If the input exceeds max bytes, it sets large
// instead.
func (m *Machine) TaskInputBytes(ref record.TaskRef, max int) (doc []byte, large bool, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return nil, false, err
	}
	defer m.Readers.Leave()
	w := &job.CappedBuffer{Max: max}
	doc, large, err = w.Result(m.TaskInput(w, m.reads, ref))
	if err != nil && !errors.Is(err, job.ErrNotFound) {
		err = fmt.Errorf("%w: %w", ErrUnreadableInput, err)
	}
	return doc, large, err
}

// minInputsForIterator is the fewest missing inputs for which LoadInputs opens an iterator.
const minInputsForIterator = 4

// maxLoadedInputs is the total size at which LoadInputs stops, because a worker with thousands of
// slots may be granted gigabytes of input at once.
const maxLoadedInputs = 1 << 20

// LoadInputs fills in the missing inputs of new grants with one iterator, if they are stored values
// of at most max bytes. Tasks leave a backlog in the order of their submission, so their inputs are
// adjacent, and advancing the iterator is much cheaper than a lookup for each. GrantInput reads the
// inputs that LoadInputs leaves out.
func (m *Machine) LoadInputs(grants []txn.Grant, max int) (err error) {
	defer record.Catch(&err)
	missing := 0
	var low, high []byte
	for i := range grants {
		key := grants[i].InputKey
		if grants[i].Input != nil || key == nil {
			continue
		}
		if missing++; low == nil || bytes.Compare(key, low) < 0 {
			low = key
		}
		if bytes.Compare(key, high) > 0 {
			high = key
		}
	}
	if missing < minInputsForIterator {
		return nil
	}
	if err := m.Readers.Enter(); err != nil {
		return err
	}
	defer m.Readers.Leave()
	it := m.reads.Iter(low, record.PrefixEnd(high))
	defer func() { err = errors.Join(err, it.Close()) }()
	for i, room := 0, m.Opts.Scaled(maxLoadedInputs); i < len(grants) && room > 0; i++ {
		g := &grants[i]
		if g.Input != nil || g.InputKey == nil || !it.SeekGE(g.InputKey) || !bytes.Equal(it.Key(), g.InputKey) {
			continue
		}
		b, err := it.ValueAndErr()
		if err != nil {
			return fmt.Errorf("fsm: read inputs: %w", err)
		}
		if doc := job.StoredValue(g.InputKey, b).Inline; len(doc) <= max {
			g.Input = bytes.Clone(doc)
			room -= len(doc)
		}
	}
	return nil
}

// GrantInput returns the input of a new grant. If the input exceeds max bytes, it sets large
// instead. It is cheaper than TaskInputBytes, to which it falls back only if the grant has neither
// the input nor the key of a committed value that is inline or too large.
func (m *Machine) GrantInput(g *txn.Grant, max int) (doc []byte, large bool, err error) {
	if g.Large && max <= job.MaxInline {
		return nil, true, nil // known without reading the input
	}
	stored, err := m.storedInput(g)
	switch {
	case err != nil:
		return nil, false, err
	case stored.Size() > uint64(max):
		return nil, true, nil
	case stored.Inline == nil:
		return m.TaskInputBytes(g.Task, max)
	}
	return stored.Inline, false, nil
}

func (m *Machine) storedInput(g *txn.Grant) (v job.Value, err error) {
	defer record.Catch(&err)
	if g.Input != nil || g.InputKey == nil {
		return job.Value{Inline: g.Input}, nil
	}
	if err := m.Readers.Enter(); err != nil {
		return v, err
	}
	defer m.Readers.Leave()
	if b := m.reads.Get(g.InputKey); b != nil {
		v = job.StoredValue(g.InputKey, b)
	}
	return v, nil
}
