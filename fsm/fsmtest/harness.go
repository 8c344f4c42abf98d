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

// Harness drives a machine entry by entry and keeps the log, for replays.
type Harness struct {
	T     testing.TB
	Fs    vfs.FS
	M     *fsm.Machine
	Log   []kernel.LogEntry
	Now   int64
	Ahead int64 // of the wall time, from version 2 on
	Index uint64
	Hash  map[uint64]string
	Last  *kernel.Result // with a grant for each lease
	// Stretches is how many items came with the first one, by its fence.
	Stretches map[record.Fence]int
}

func NewHarness(t testing.TB) *Harness {
	h := &Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	t.Cleanup(func() { h.M.Close() })
	return h
}

func (h *Harness) Open(fs vfs.FS, dir string) *fsm.Machine {
	h.T.Helper()
	// Memtables count against the cache. With a smaller one, every check reads the tables again.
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
	if h.M.Opts.CheckInvariants { // else it waits to be written, which is soon
		clear(e.Data) // what the machine has kept of it is noticed by the next check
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

// Wall is the wall time of the next entry.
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

// Replay applies the whole log to an empty machine, n entries a call, and compares the hashes. That machine writes behind, and somebody
// reads now and then; the original has written each entry.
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

func JobID(name string) record.JobID {
	s := sha256.Sum256([]byte(name))
	return record.JobID(s[:16])
}

func Submit(job string, g *dag.Graph, input string) *fsmpb.Command {
	id := JobID(job)
	return &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: dag.Encode(g), Input: Inline(input),
	}}}
}

func Inline(doc string) *fsmpb.Value { return &fsmpb.Value{Inline: []byte(doc)} }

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

func CloseWorker(session uint64, lost bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: session, Lost: lost}}}
}

func Prefetch(session uint64, queue string, tasks int) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetPrefetch{SetPrefetch: &fsmpb.SetPrefetch{Session: session, Queue: queue, Tasks: uint32(tasks)}}}
}

func Connected(session uint64, is bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: &fsmpb.SetConnected{Session: session, Connected: is}}}
}

func Complete(g kernel.Grant, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteTask{CompleteTask: &fsmpb.CompleteTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Result: Inline(doc),
	}}}
}

// Together reports consecutive items of a map from g on.
func Together(g kernel.Grant, docs ...string) *fsmpb.Command {
	c := &fsmpb.CompleteItems{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for _, doc := range docs {
		c.Results = append(c.Results, []byte(doc))
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteItems{CompleteItems: c}}
}

func Failure(g kernel.Grant, msg string, permanent bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Permanent: permanent,
		Error: &fsmpb.Error{Type: "test", Message: msg},
	}}}
}

func Release(g kernel.Grant) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: &fsmpb.ReleaseTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(),
	}}}
}

func Save(g kernel.Grant, slot uint32, name string, seq uint64, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SaveTask{SaveTask: &fsmpb.SaveTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Slot: slot, Name: name, Seq: seq, Data: []byte(doc),
	}}}
}

func LogLines(g kernel.Grant, texts ...string) *fsmpb.Command {
	l := &fsmpb.TaskLines{Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for i, text := range texts {
		l.Lines = append(l.Lines, &fsmpb.LogLine{TimeMs: int64(1000 + i), Level: int32(4 * i), Text: text})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{Session: g.Session, Tasks: []*fsmpb.TaskLines{l}}}}
}

func Cancel(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CancelJob{CancelJob: &fsmpb.CancelJob{Job: job[:], Reason: "test"}}}
}

func Start(job record.JobID, at, in int64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], NotBeforeMs: at, StartInMs: in}}}
}

// RetryNow ends the backoffs of a job.
func RetryNow(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], Retries: true}}}
}

func Retry(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{RetryJob: &fsmpb.RetryJob{Job: job[:]}}}
}

func Purge(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{PurgeJob: &fsmpb.PurgeJob{Job: job[:]}}}
}

func HashNow() *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}}
}

func chunk(blob [16]byte, n uint32, data []byte) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PutChunk{PutChunk: &fsmpb.PutChunk{Blob: blob[:], Index: n, Data: data}}}
}

// Upload cuts a document into chunks and names it.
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
