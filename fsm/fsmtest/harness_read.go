package fsmtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// Input returns the input of a leased task. It fails the test unless all three ways to read an
// input agree.
func (h *Harness) Input(g txn.Grant) string {
	h.T.Helper()
	doc, large, err := h.M.TaskInputBytes(g.Task, 64<<20)
	if err != nil || large {
		h.T.Fatalf("input of %s: large %v, %v", g.Task, large, err)
	}
	many := []txn.Grant{g, g, g, g}
	if err := h.M.LoadInputs(many, 64<<20); err != nil || (many[3].Input != nil && string(many[3].Input) != string(doc)) {
		h.T.Fatalf("inputs of %s: %s (%v), the state has %s", g.Task, many[3].Input, err, doc)
	}
	if of, _, err := h.M.GrantInput(&g, 64<<20); err != nil || string(of) != string(doc) {
		h.T.Fatalf("input of %s: the grant has %s (%v), the state %s", g.Task, of, err, doc)
	}
	return string(doc)
}

// Job reads a job, which must exist.
func (h *Harness) Job(id record.JobID) *view.JobView {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	j, err := v.Job(id)
	if err != nil {
		h.T.Fatal(err)
	}
	return j
}

// Result reads the result of a job, which must have one.
func (h *Harness) Result(id record.JobID) string {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	var b strings.Builder
	if err := v.JobResult(&b, id); err != nil {
		h.T.Fatal(err)
	}
	return b.String()
}

// State returns the state of the named job, which must exist.
func (h *Harness) State(name string) record.JobState {
	h.T.Helper()
	return h.Job(JobID(name)).State
}

// AttemptText returns one line for each attempt of a job. It reads them in pages of n.
func (h *Harness) AttemptText(id record.JobID, n int) string {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	var b strings.Builder
	var after view.AttemptToken
	for {
		all, next, err := v.Attempts(id, view.AttemptFilter{}, after, n)
		if err != nil {
			h.T.Fatal(err)
		}
		for _, a := range all {
			fmt.Fprintf(&b, "%s/%d #%d %s by %q of %d, %d ms", a.Step, a.Ref.Shard, a.Number,
				a.Why, a.Worker, a.Session, max(0, a.EndedMS-a.BeganMS))
			if a.Error != nil {
				fmt.Fprintf(&b, ": %s: %s", a.Error.Type, a.Error.Message)
			}
			b.WriteByte('\n')
		}
		if next.Ref.Job.IsZero() {
			return b.String()
		}
		after = next
	}
}

// Count returns the number of stored keys that start with tag.
func (h *Harness) Count(tag byte) (n int) {
	h.M.Disk.Scan([]byte{tag}, []byte{tag + 1}, func(_, _ []byte) bool { n++; return true })
	return n
}

// Own returns the number of stored keys that belong to the named job: its record and its data.
func (h *Harness) Own(name string) (n int) {
	id := JobID(name)
	for _, k := range [][]byte{record.KeyJob(id), record.KeyData(id, 0)[:17]} {
		h.M.Disk.Scan(k, record.PrefixEnd(k), func(_, _ []byte) bool { n++; return true })
	}
	return n
}

// Sessions returns the IDs of the open sessions.
func (h *Harness) Sessions() (ids []uint64) {
	v := h.M.View()
	defer v.Close()
	all, err := v.Sessions()
	if err != nil {
		h.T.Fatal(err)
	}
	for _, s := range all {
		ids = append(ids, s.ID)
	}
	return ids
}

// GrantsOf returns the leases that a session holds.
func (h *Harness) GrantsOf(t *testing.T, session uint64) []txn.Grant {
	v := h.M.View()
	defer v.Close()
	g, _, err := v.Leases(session)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// GrantOfB returns the lease that session 1 holds for job "b".
func (h *Harness) GrantOfB(t *testing.T) txn.Grant {
	v := h.M.View()
	defer v.Close()
	gs, _, err := v.Leases(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range gs {
		if g.Task.Job == JobID("b") {
			return g
		}
	}
	t.Fatal("b has no lease")
	return txn.Grant{}
}
