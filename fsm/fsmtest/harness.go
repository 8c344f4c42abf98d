package fsmtest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Harness drives a machine one log entry at a time, and keeps the log for replays. Now is the time
// of the next entry in milliseconds; tests advance it directly.
type Harness struct {
	T     testing.TB
	Fs    vfs.FS
	M     *fsm.Machine
	Log   []txn.LogEntry
	Now   int64
	Ahead int64 // wall clock minus Now; used from cluster version 2 on
	Index uint64
	Hash  map[uint64]string
	Last  *txn.Result // of the latest entry, with lease ranges expanded to one grant per lease
	// Stretches maps the first fence of each granted lease range to its number of items.
	Stretches map[record.Fence]int
}

// NewHarness returns a harness with an empty machine at cluster version 1, which closes when the
// test ends.
func NewHarness(t testing.TB) *Harness {
	h := &Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	t.Cleanup(func() { h.M.Close() })
	return h
}

// Open opens a machine that checks its invariants after every entry. The test fails if two machines
// of the harness report different hashes for one index.
func (h *Harness) Open(fs vfs.FS, dir string) *fsm.Machine {
	h.T.Helper()
	// Memtables count against the cache. With a smaller cache, every check would reread the tables.
	m, err := fsm.Open(fs, dir, txn.Options{CheckInvariants: true, CacheBytes: 32 << 20, OnHash: func(r txn.HashResult) {
		if old, ok := h.Hash[r.Index]; ok && old != r.Hash {
			h.T.Fatalf("two hashes at index %d: %s and %s", r.Index, old, r.Hash)
		}
		h.Hash[r.Index] = r.Hash
	}})
	if err != nil {
		h.T.Fatal(err)
	}
	return m
}

// Apply puts the commands into one entry and applies it.
func (h *Harness) Apply(cmds ...*fsmpb.Command) *txn.Result {
	h.T.Helper()
	data, err := h.encode(cmds)
	if err != nil {
		h.T.Fatal(err)
	}
	h.Index++
	e := txn.LogEntry{Index: h.Index, Term: 1, Data: data}
	h.Log = append(h.Log, e)
	e.Data = bytes.Clone(data)
	res, err := h.M.Apply([]txn.LogEntry{e})
	if err != nil {
		h.T.Fatal(err)
	}
	if h.M.Opts.CheckInvariants { // otherwise the write buffer may still refer to the data
		clear(e.Data) // so that the next check notices if the machine kept a reference
	}
	h.Last = res[0]
	for _, g := range h.Last.Grants {
		if g.Items != nil {
			if h.Stretches == nil {
				h.Stretches = make(map[record.Fence]int)
			}
			h.Stretches[g.Fence] = 1 + len(g.Items)
		}
	}
	h.Last.Grants = txn.EachGrant(h.Last.Grants)
	return h.Last
}

// Wall returns the wall-clock time of the next entry.
func (h *Harness) Wall() int64 {
	if !h.M.TwoTimes() {
		return h.Now
	}
	return h.Now + h.Ahead
}

func (h *Harness) encode(cmds []*fsmpb.Command) ([]byte, error) {
	if !h.M.TwoTimes() {
		return logentry.EncodeEntry(h.Now, cmds)
	}
	data := logentry.AppendTimes(nil, h.Now, h.Now+h.Ahead)
	var err error
	for _, c := range cmds {
		if data, err = logentry.AppendCommand(data, c); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// Reopen closes the machine and opens it again.
func (h *Harness) Reopen() {
	h.T.Helper()
	if err := h.M.Close(); err != nil {
		h.T.Fatal(err)
	}
	h.M = h.Open(h.Fs, "state")
}

// Replay applies the whole log to an empty machine, n entries per call, and fails the test unless
// both machines have the same hash. The replica buffers its writes and commits only occasionally,
// whereas the original normally commits every entry.
func (h *Harness) Replay(n int) {
	h.T.Helper()
	want, err := h.M.Hash()
	if err != nil {
		h.T.Fatal(err)
	}
	m := h.Open(vfs.NewMem(), "replay")
	defer m.Close()
	m.Opts.CheckInvariants = false
	for i := 0; i < len(h.Log); i += n {
		if _, err := m.Apply(h.Log[i:min(i+n, len(h.Log))]); err != nil {
			h.T.Fatal(err)
		}
		if i/n%7 == 6 {
			m.Settle()
		}
	}
	if err := m.Check(); err != nil {
		h.T.Fatalf("replay, %d entries a call: %v", n, err)
	}
	if got, _ := m.Hash(); got != want {
		h.T.Fatalf("replay of %d entries, %d a call: hash %s, want %s\n--- replay\n%s--- original\n%s",
			len(h.Log), n, got, want, m.Dump(), h.M.Dump())
	}
}

// Run acts as a worker until nothing more is granted. It reports all grants of r in one entry, with
// the commands that work returns, and repeats with that entry's result.
func (h *Harness) Run(t *testing.T, r *txn.Result, work func(g txn.Grant, in string) *fsmpb.Command) {
	t.Helper()
	for n := 0; len(r.Grants) > 0 || r.More; n++ {
		var cmds []*fsmpb.Command
		for _, g := range r.Grants {
			cmds = append(cmds, work(g, h.Input(g)))
		}
		r = h.Apply(cmds...)
		if n > 10_000 {
			t.Fatal("no end")
		}
		for i, a := range r.Answers {
			if a.Refusal != nil && a.Refusal.Code != refusal.CodeCanceled {
				t.Fatalf("%v: %v", cmds[i], a.Refusal)
			}
		}
	}
}

func sum(in string) string {
	n := 0
	for _, f := range strings.FieldsFunc(in, func(r rune) bool { return strings.ContainsRune("[],", r) }) {
		var x int
		fmt.Sscan(f, &x)
		n += x
	}
	return fmt.Sprint(n)
}

// Work is the usual work function for Run. The task "sum" adds up a list of numbers, and any other
// task returns its input.
func Work(g txn.Grant, in string) *fsmpb.Command {
	if g.Kind == "sum" {
		return Complete(g, sum(in))
	}
	return Complete(g, in)
}

// Granted applies one entry a minute for up to d milliseconds. It returns the milliseconds that
// passed until a task of the named job was granted, or -1 if none was.
func (h *Harness) Granted(job string, d int64) int64 {
	for begin := h.Now; h.Now <= begin+d; h.Now += 60_000 {
		for _, g := range h.Apply().Grants {
			if g.Task.Job == JobID(job) {
				return h.Now - begin
			}
		}
	}
	return -1
}

// Answer applies one command and returns its answer.
func (h *Harness) Answer(c *fsmpb.Command) txn.Answer {
	h.T.Helper()
	return h.Apply(c).Answers[0]
}

// Refused applies c and fails the test unless it is rejected with code.
func (h *Harness) Refused(c *fsmpb.Command, code refusal.Code) {
	h.T.Helper()
	if a := h.Answer(c); a.Refusal == nil || a.Refusal.Code != code {
		h.T.Fatalf("answered %+v, want %s", a, code)
	}
}

// Existing applies a submission and fails the test unless the answer is the existing job of that
// name.
func (h *Harness) Existing(c *fsmpb.Command, job string) {
	h.T.Helper()
	if a := h.Answer(c); !a.Existing || a.Job != JobID(job) {
		h.T.Fatalf("answered %+v, want the existing job %s", a, job)
	}
}

// Created applies a submission and fails the test unless it creates a job.
func (h *Harness) Created(c *fsmpb.Command) *txn.Result {
	h.T.Helper()
	r := h.Apply(c)
	if a := r.Answers[0]; a.Existing || a.Refusal != nil {
		h.T.Fatalf("answered %+v, want a new job", a)
	}
	return r
}

// Accepted fails the test if any command of r was rejected. It returns r.
func (h *Harness) Accepted(r *txn.Result) *txn.Result {
	h.T.Helper()
	for _, a := range r.Answers {
		if a.Refusal != nil {
			h.T.Fatal(a.Refusal)
		}
	}
	return r
}
