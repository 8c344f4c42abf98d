package kernel

import (
	"errors"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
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

// Running returns the namespaces of those of ids whose jobs run, as far as memory tells; "" is no answer. It reads nothing
// from the store and leaves what is to be written there: those who wait for a job have, as a rule, just submitted it.
func (m *Machine) Running(ids []record.JobID) (namespaces []string) {
	namespaces = make([]string, len(ids))
	m.applying.Lock()
	defer m.applying.Unlock()
	for i, id := range ids {
		if j := m.Jobs[id]; j != nil && !j.State.Ended() && m.broken == nil {
			namespaces[i] = j.Namespace
		}
	}
	return namespaces
}

// Submitted reports which of the submissions have the id or the idempotency key of an earlier one, as far as that is applied. Like Running, it
// leaves what is to be written.
func (m *Machine) Submitted(all []*fsmpb.SubmitJob) (known []bool, err error) {
	defer record.Catch(&err)
	if err := m.Readers.Enter(); err != nil {
		return nil, err
	}
	defer m.Readers.Leave()
	m.applying.Lock()
	defer m.applying.Unlock()
	get := m.Disk.Get
	if m.tx != nil {
		get = m.tx.Get
	}
	known = make([]bool, len(all))
	for i, c := range all {
		if id, ok := record.JobIDOf(c.Job); ok && !m.recent.lacks(id) {
			j := m.Jobs[id]
			known[i] = j != nil && !j.Purged || j == nil && get(record.KeyJob(id)) != nil
		}
		known[i] = known[i] || c.Key != "" && get(record.KeyUserKey(userKeyHash(c.Namespace, c.Key))) != nil
	}
	return known, nil
}

func (k disk) JobHead(id record.JobID) (namespace string, s record.JobState, err error) {
	b := k.Get(record.KeyJob(id))
	if b == nil {
		return "", 0, ErrNotFound
	}
	d := record.NewDecoder("job", b)
	namespace = d.Str()
	d.Raw(len(record.GraphHash{})) // the graph
	s = record.JobState(d.Byte())
	d.End()
	return namespace, s, nil
}

// Render writes what an expression of a job's graph stands for.
func (m *Machine) Render(w io.Writer, d disk, id record.JobID, expr func(*dag.Graph) (*dag.Expr, error)) (err error) {
	defer record.Catch(&err)
	b := d.Get(record.KeyJob(id))
	if b == nil {
		return ErrNotFound
	}
	s := m.sourceOf(d, id, b)
	e, err := expr(s.graph)
	if err != nil {
		return err
	}
	if doc, ok := s.stored(e); ok {
		_, err := w.Write(doc)
		return err
	}
	return dag.Render(w, e, s)
}

func (m *Machine) TaskInput(w io.Writer, d disk, ref record.TaskRef) error {
	b := d.Get(record.KeyJob(ref.Job))
	if b == nil {
		return ErrNotFound
	}
	s := m.sourceOf(d, ref.Job, b)
	if int(ref.Step) >= s.graph.Len() {
		return ErrNotFound
	}
	var tk *Task
	if !s.graph.Step(dag.StepID(ref.Step)).Single() {
		b := d.Get(record.KeyTask(ref))
		if b == nil {
			return ErrNotFound
		}
		tk = DecodeTask(b)
	}
	if e := &s.graph.Step(dag.StepID(ref.Step)).Input; tk != nil || e.Op != dag.OpInput && e.Op != dag.OpStep {
		d.values = m.values // other tasks read other parts of the same values
		s.r, s.values = d, m.values
	}
	return s.writeTaskInput(w, ref, tk)
}

// TaskInputBytes returns the input of a leased task from the last committed state, or large when it
// has more than max bytes.
func (m *Machine) TaskInputBytes(ref record.TaskRef, max int) (doc []byte, large bool, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return nil, false, err
	}
	defer m.Readers.Leave()
	w := &limited{max: max}
	if doc, large, err = w.result(m.TaskInput(w, m.reads, ref)); err != nil && !errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("%w: %w", ErrUnreadableInput, err)
	}
	return doc, large, err
}

// ErrUnreadableInput means that a job's records do not yield the input of one of its tasks. Unlike
// a fault of the store, it is the same on every node and in every attempt.
var ErrUnreadableInput = errors.New("the task's input cannot be read")

// JobResultBytes returns the result of a job from the last committed state, or large when it has more
// than max bytes.
func (m *Machine) JobResultBytes(id record.JobID, max int) (doc []byte, large bool, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return nil, false, err
	}
	defer m.Readers.Leave()
	w := &limited{max: max}
	err = m.Render(w, m.reads, id, func(g *dag.Graph) (*dag.Expr, error) { return &g.Output, nil })
	return w.result(err)
}

// limited collects at most max bytes.
type limited struct {
	buf  []byte
	max  int
	over bool
}

func (l *limited) Write(p []byte) (int, error) {
	if len(l.buf)+len(p) > l.max {
		l.over = true
		return 0, io.ErrShortBuffer
	}
	l.buf = append(l.buf, p...)
	return len(p), nil
}

func (l *limited) result(err error) ([]byte, bool, error) {
	if l.over {
		return nil, true, nil
	}
	return l.buf, false, err
}
