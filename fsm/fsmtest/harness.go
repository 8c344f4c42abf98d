package fsmtest

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// Harness drives a machine one log entry at a time, and keeps the log for replays. Now is the time
// of the next entry in milliseconds; tests advance it directly.
type Harness struct {
	T     testing.TB
	Fs    vfs.FS
	M     *fsm.Machine
	Log   []kernel.LogEntry
	Now   int64
	Ahead int64 // wall clock minus Now; used from cluster version 2 on
	Index uint64
	Hash  map[uint64]string
	Last  *kernel.Result // of the latest entry, with lease ranges expanded to one grant per lease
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
	m, err := fsm.Open(fs, dir, kernel.Options{CheckInvariants: true, CacheBytes: 32 << 20, OnHash: func(r kernel.HashResult) {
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
func (h *Harness) Apply(cmds ...*fsmpb.Command) *kernel.Result {
	h.T.Helper()
	data, err := h.encode(cmds)
	if err != nil {
		h.T.Fatal(err)
	}
	h.Index++
	e := kernel.LogEntry{Index: h.Index, Term: 1, Data: data}
	h.Log = append(h.Log, e)
	e.Data = bytes.Clone(data)
	res, err := h.M.Apply([]kernel.LogEntry{e})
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
	h.Last.Grants = kernel.EachGrant(h.Last.Grants)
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
		return entry.EncodeEntry(h.Now, cmds)
	}
	data := entry.AppendTimes(nil, h.Now, h.Now+h.Ahead)
	var err error
	for _, c := range cmds {
		if data, err = entry.AppendCommand(data, c); err != nil {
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
		h.T.Fatalf("replay of %d entries, %d a call: hash %s, want %s\n--- replay\n%s--- original\n%s", len(h.Log), n, got, want, m.Dump(), h.M.Dump())
	}
}

// JobID derives an ID from a name. Tests also use it for batches and other objects.
func JobID(name string) record.JobID {
	s := sha256.Sum256([]byte(name))
	return record.JobID(s[:16])
}

// Submit returns the submission of the named job with a JSON input.
func Submit(job string, g *dag.Graph, input string) *fsmpb.Command {
	id := JobID(job)
	return &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: dag.Encode(g), Input: Inline(input),
	}}}
}

// Inline returns a JSON document as an inline value.
func Inline(doc string) *fsmpb.Value { return &fsmpb.Value{Inline: []byte(doc)} }

// OpenWorker returns the command that opens a session on the queue "default" for the given task
// types.
func OpenWorker(name string, slots uint32, kinds ...string) *fsmpb.Command {
	o := &fsmpb.OpenSession{Namespace: "default", Worker: name, TtlMs: 10_000, Nonce: make([]byte, 16)}
	s := sha256.Sum256([]byte(name))
	copy(o.Nonce, s[:])
	o.Queues = []*fsmpb.QueueSlots{{Queue: "default", Slots: slots}}
	for _, k := range kinds {
		o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: k})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: o}}
}

// CloseWorker returns the command that closes a session. If lost is set, the worker has crashed.
func CloseWorker(session uint64, lost bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: session, Lost: lost}}}
}

// Prefetch returns the command that lets a session lease that many tasks of a queue beyond its
// slots.
func Prefetch(session uint64, queue string, tasks int) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetPrefetch{SetPrefetch: &fsmpb.SetPrefetch{Session: session, Queue: queue, Tasks: uint32(tasks)}}}
}

// Connected returns the command that marks a session as connected or disconnected.
func Connected(session uint64, is bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: &fsmpb.SetConnected{Session: session, Connected: is}}}
}

// Complete returns the report that a leased task succeeded with the result doc.
func Complete(g kernel.Grant, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteTask{CompleteTask: &fsmpb.CompleteTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Result: Inline(doc),
	}}}
}

// Together returns one report with the results of consecutive map items, starting at g.
func Together(g kernel.Grant, docs ...string) *fsmpb.Command {
	c := &fsmpb.CompleteItems{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for _, doc := range docs {
		c.Results = append(c.Results, []byte(doc))
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteItems{CompleteItems: c}}
}

// Failure returns the report that a leased task failed. A permanent failure is not retried.
func Failure(g kernel.Grant, msg string, permanent bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Permanent: permanent,
		Error: &fsmpb.Error{Type: "test", Message: msg},
	}}}
}

// Release returns the command that puts a leased task back in its queue.
func Release(g kernel.Grant) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: &fsmpb.ReleaseTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(),
	}}}
}

// Save returns the command that stores doc as a checkpoint of a leased task.
func Save(g kernel.Grant, slot uint32, name string, seq uint64, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SaveTask{SaveTask: &fsmpb.SaveTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Slot: slot, Name: name, Seq: seq, Data: []byte(doc),
	}}}
}

// LogLines returns the command that appends lines to the log of a leased task.
func LogLines(g kernel.Grant, texts ...string) *fsmpb.Command {
	l := &fsmpb.TaskLines{Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for i, text := range texts {
		l.Lines = append(l.Lines, &fsmpb.LogLine{TimeMs: int64(1000 + i), Level: int32(4 * i), Text: text})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{Session: g.Session, Tasks: []*fsmpb.TaskLines{l}}}}
}

// Cancel returns the command that cancels a job.
func Cancel(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CancelJob{CancelJob: &fsmpb.CancelJob{Job: job[:], Reason: "test"}}}
}

// Start returns the command that moves a job's start to the wall time at, or to in milliseconds
// from now. If both are 0, the job starts at once.
func Start(job record.JobID, at, in int64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], NotBeforeMs: at, StartInMs: in}}}
}

// RetryNow returns the command that skips the retry backoffs of a job's tasks.
func RetryNow(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], Retries: true}}}
}

// Retry returns the command that retries a failed or canceled job.
func Retry(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{RetryJob: &fsmpb.RetryJob{Job: job[:]}}}
}

// Purge returns the command that deletes a finished job.
func Purge(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{PurgeJob: &fsmpb.PurgeJob{Job: job[:]}}}
}

// HashNow returns the command that hashes the whole state. The result appears in Harness.Hash.
func HashNow() *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}}
}

func chunk(blob [16]byte, n uint32, data []byte) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PutChunk{PutChunk: &fsmpb.PutChunk{Blob: blob[:], Index: n, Data: data}}}
}

// Upload returns the commands that store doc in chunks, and the value that refers to the blob.
func Upload(name string, doc []byte) ([]*fsmpb.Command, *fsmpb.Value) {
	s := sha256.Sum256([]byte(name))
	id := [16]byte(s[:16])
	var cmds []*fsmpb.Command
	var sums []byte
	for n := 0; n*kernel.ChunkBytes < len(doc); n++ {
		part := doc[n*kernel.ChunkBytes : min((n+1)*kernel.ChunkBytes, len(doc))]
		cmds = append(cmds, chunk(id, uint32(n), part))
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
	}
	sum := sha256.Sum256(sums)
	return cmds, &fsmpb.Value{Blob: &fsmpb.Blob{Id: id[:], Size: uint64(len(doc)), Sha256: sum[:]}}
}

// Input returns the input of a leased task. It fails the test unless all three ways to read an
// input agree.
func (h *Harness) Input(g kernel.Grant) string {
	h.T.Helper()
	doc, large, err := h.M.TaskInputBytes(g.Task, 64<<20)
	if err != nil || large {
		h.T.Fatalf("input of %s: large %v, %v", g.Task, large, err)
	}
	many := []kernel.Grant{g, g, g, g}
	if err := h.M.LoadInputs(many, 64<<20); err != nil || many[3].Input != nil && string(many[3].Input) != string(doc) {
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
