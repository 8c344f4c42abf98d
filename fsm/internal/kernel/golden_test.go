package kernel_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/submit"
)

// TestGolden_Records pins the stored bytes of each kind of record, and checks that they decode to
// the same value.
func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	f := record.Fence{Index: 300, Pos: 7}
	tk := &job.Task{State: record.TaskStarted, Attempts: 2, Crashes: 1, Session: 9, Fence: f, Seq: 77,
		Part: 78, Due: 88, ListCursor: []uint64{1, 300}, Tries: 5, FirstLeaseMS: 99, Saves: 3, SavedBytes: 400}
	j := &job.Job{
		ID: id, Namespace: "ns", Graph: record.GraphHash(id), State: record.JobFailure, CreatedMS: 1, NotBefore: 2, FinishedMS: 3, RetainMS: 4, PurgeMS: 5,
		Key: "k", Reason: "r", Left: 6, Failed: true, FailedAt: record.TaskRef{Job: id, Step: 1, Shard: 2},
		Round: 7, Blobs: 8, DeadlineMS: 11, Logged: true, Bytes: 9, Opts: job.NoOptions,
		Steps: []job.Step{{State: record.TaskRetry, Attempts: 1, Due: 9, Waiting: 2}},
	}
	carrying := *j
	carrying.InlineValues = job.InlineValues{Input: job.EncodeValue(job.Value{Inline: []byte(`1`)}),
		Result: job.EncodeResult(job.TaskResult{Fence: f, Value: job.Value{Inline: []byte(`2`)}})}
	g := &job.Group{Total: 10, Next: 3, Limit: 10, Cursor: []uint64{5}, Ok: 2, Dead: 1,
		Live: 4, Held: 3, Retry: 1, Crash: 2, Queued: true, Seq: 99, Part: 78, Discarded: 1}
	bl := &job.BlobRef{ID: record.BlobID(id), Size: 300000, Sum: [32]byte{1, 2, 3}}
	by := job.Run{Number: 2, Session: 9, Worker: "w", Began: 10, Ended: 12}
	r := job.TaskResult{Fence: f, Dead: true, Value: job.Value{Inline: []byte(`{"a":1}`)}, By: by}
	rb := job.TaskResult{Fence: f, Value: job.Value{Blob: bl}}
	up := &job.Blob{Size: 300000, Chunks: 2, Owner: id, Expires: 5, Sums: bytes.Repeat([]byte{1}, 64)}
	q := &dispatch.Queue{ID: 1, Namespace: "ns", Name: "q", Pending: 5, Started: 6, Paused: true, AgeingMS: -1,
		Weights: map[string]uint32{"a": 2, "b": 3}, VirtualTime: 7, Tag: 8, Live: dispatch.Usage{Jobs: 7, Bytes: 300}}
	pt := &dispatch.Partition{ID: 78, Queue: 1, Name: "p", Waiting: 2, Leased: 3, Tag: 4}
	lim := &dispatch.Limit{ID: 3, Namespace: "ns", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK,
		Name: "t", Per: true, Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 5, Burst: 2, Period: 1000}
	target := &dispatch.QueueSettings{PurgeCursor: []byte("key"), LatencyTargetMS: 1000, ResumedMS: 2}
	ct := &dispatch.QueueSettings{Draining: true, Budget: dispatch.Quota{Jobs: 1, Bytes: 2}, PurgeSeq: 3, PurgeCursor: []byte("key"), PurgeDue: 4, Purged: 5}
	for i := range dispatch.EndedStates {
		q.Ended[i] = dispatch.Usage{Jobs: uint64(i), Bytes: 8}
		ct.Keep[i] = dispatch.Retention{AgeMS: 6, Count: 7, Bytes: uint64(i), Due: 9, Listed: true, Cursor: id}
	}
	k := &dispatch.Kind{ID: 1, Namespace: "ns", Name: "t", Types: "x", LiveSteps: 3}
	scoped := *k
	scoped.Home, scoped.QueueScoped, scoped.Scoped = "q", true, []dispatch.ScopedDefaults{{Queues: []uint32{1, 300}, Options: []byte("{}")}}
	s := &dispatch.Session{ID: 9, Namespace: "ns", Worker: "w", OpenedMS: 1, TtlMS: 2, Draining: true, Nonce: []byte("nonce"),
		Kinds: []*fsmpb.TaskKind{{Name: "t", Types: "x"}}, Labels: map[string]string{"a": "b", "c": "d"}}
	s.Slots = []*dispatch.SlotGroup{{Session: s, Queue: 1, Slots: 3, Pass: 6}}
	s.Shared, s.Strict, s.Pass = 4, true, 5
	ahead := *s
	ahead.Slots = []*dispatch.SlotGroup{{Session: &ahead, Queue: 1, Slots: 3, Pass: 6, Prefetch: 300}}
	parted := *s
	parted.Away = true
	failing := *s
	failing.DrainedMS, failing.Failures = 7, []dispatch.Failures{{Kind: 1, Count: 300, FirstMS: 8, LastMS: 9}}
	l := &dispatch.Lease{Ref: record.TaskRef{Job: id, Step: 1, Shard: 2}, Queue: 4, Kind: 5,
		Part: 78, Revoked: true, Cause: "JOB_FAILED", GrantedMS: 5, LimitMS: 6, HeartbeatMS: 7}
	st := meta.State{Index: 300, Term: 2, NowMS: 5, NextSeq: 6, NextSession: 7, Cluster: [16]byte(id), Version: meta.Version1}
	for i, c := range meta.CounterFields(&st.Counters) {
		*c = uint64(i + 1)
	}
	upgraded := st
	upgraded.Version = meta.Version2
	at := &job.Attempt{Run: by, Fence: f, Why: job.EndError, Err: &fsmpb.Error{Type: "T", Message: "m", Stack: "s"}}
	sv := job.Checkpoint{Fence: f, Seq: 4, Name: "charge", Data: []byte(`{"a":1}`)}
	uk := &submit.IdempotencyKey{Job: id, Sum: [16]byte{1, 2}, UntilMS: 300}
	set, dated := upgraded, *j // variants that use the wall clock
	set.AheadMS, dated.ByWall = -300, true
	undone := &job.Compensation{By: id, State: job.CompensationStuck, Why: "w", Times: []job.CompensationCount{{Step: 3, Times: 300}}}
	nested := *undone
	nested.Marked, nested.Partial, nested.Reverted, nested.Count, nested.Waiter = true, true, true, 2, record.TaskRef{Job: id, Step: 4}
	retried := []job.Step{{State: record.TaskBlocked, Waiting: 2,
		Marks: job.MarkTaken | job.MarkCompensated, Epoch: 3, DelayDue: 300}}
	early := *g
	early.EarlyEnd = job.EarlyEnd{Fatal: 3, Skipped: true}
	family := job.Family{Retried: 300, Top: id}
	past := []job.PastAttempt{{Step: 1, Shard: 300, Try: 2, Number: 2, Worker: "w", Fence: f, Why: job.EndTimeout}}
	routed := &dispatch.Kind{ID: 1, Routes: []dispatch.Route{
		{Queue: 2, Lane: 1, Turn: 3, SucceededOn: 4, SucceededMS: 5},
	}}
	deleted := &dispatch.Queue{ID: 1, Deleted: true}
	startedFirst := &dispatch.Queue{ID: 1, StartedFirst: true}
	placed := []job.Step{j.Steps[0]}
	placed[0].Place = job.Place{Seq: 300, Queue: 2, Hops: 3, Level: 4, Started: true}
	placedTwice := []job.Step{placed[0]}
	placedTwice[0].Place = placed[0].Place.MoveTo(5, 400)
	deferred := *tk
	deferred.Placement = job.AwaitsWorker
	unreachable := deferred
	unreachable.Unreachable = 149
	rechecked := &dispatch.Kind{ID: 1, RecheckMS: 300}
	golden.Test(t, []golden.Record{
		{Name: "task", Encode: func() []byte { return job.EncodeTask(tk) }, Decode: func(b []byte) any { return job.DecodeTask(b) }, Want: tk},
		{Name: "job", Encode: j.Encode, Decode: func(b []byte) any { return job.DecodeJob(id, b) }, Want: j},
		{Name: "job (carries its values)", Encode: carrying.Encode, Decode: func(b []byte) any { return job.DecodeJob(id, b) }, Want: &carrying},
		{Name: "block", Encode: func() []byte { return job.EncodeBlock(j.Steps) },
			Decode: func(b []byte) any { x := make([]job.Step, 1); job.DecodeBlock(b, x); return x }, Want: j.Steps},
		{Name: "group", Encode: g.Encode, Decode: func(b []byte) any { return job.DecodeGroup(b) }, Want: g},
		{Name: "result", Encode: func() []byte { return job.EncodeResult(r) }, Decode: func(b []byte) any { return job.DecodeResult(b) }, Want: r},
		{Name: "result blob", Encode: func() []byte { return job.EncodeResult(rb) }, Decode: func(b []byte) any { return job.DecodeResult(b) }, Want: rb},
		{Name: "value", Encode: func() []byte { return job.EncodeValue(job.Value{Blob: bl}) },
			Decode: func(b []byte) any { return job.DecodeValue(b) }, Want: job.Value{Blob: bl}},
		{Name: "blob", Encode: up.Encode, Decode: func(b []byte) any { return job.DecodeBlob(b) }, Want: up},
		{Name: "queue", Encode: q.Encode, Decode: func(b []byte) any { return dispatch.DecodeQueue(1, b) }, Want: q},
		{Name: "limit", Encode: lim.Encode, Decode: func(b []byte) any { return dispatch.DecodeLimit(3, b) }, Want: lim},
		{Name: "control", Encode: ct.Encode, Decode: func(b []byte) any { return dispatch.DecodeQueueSettings(b) }, Want: ct},
		{Name: "control with a latency target", Encode: target.Encode,
			Decode: func(b []byte) any { return dispatch.DecodeQueueSettings(b) }, Want: target},
		{Name: "partition", Encode: pt.Encode, Decode: func(b []byte) any { return dispatch.DecodePartition(78, b) }, Want: pt},
		{Name: "kind", Encode: k.Encode, Decode: func(b []byte) any { return dispatch.DecodeKind(1, b) }, Want: k},
		{Name: "kind (scoped defaults)", Encode: scoped.Encode, Decode: func(b []byte) any { return dispatch.DecodeKind(1, b) }, Want: &scoped},
		{Name: "kind (routes)", Encode: routed.Encode,
			Decode: func(b []byte) any { return dispatch.DecodeKind(1, b) }, Want: routed},
		{Name: "queue (deleted)", Encode: deleted.Encode,
			Decode: func(b []byte) any { return dispatch.DecodeQueue(1, b) }, Want: deleted},
		{Name: "queue (started first)", Encode: startedFirst.Encode,
			Decode: func(b []byte) any { return dispatch.DecodeQueue(1, b) }, Want: startedFirst},
		{Name: "block (place)", Encode: func() []byte { return job.EncodeBlock(placed) },
			Decode: func(b []byte) any { x := make([]job.Step, 1); job.DecodeBlock(b, x); return x }, Want: placed},
		{Name: "block (place in two queues)", Encode: func() []byte { return job.EncodeBlock(placedTwice) },
			Decode: func(b []byte) any { x := make([]job.Step, 1); job.DecodeBlock(b, x); return x }, Want: placedTwice},
		{Name: "task (awaits a worker)", Encode: func() []byte { return job.EncodeTask(&deferred) },
			Decode: func(b []byte) any { return job.DecodeTask(b) }, Want: &deferred},
		{Name: "task (unreachable)", Encode: func() []byte { return job.EncodeTask(&unreachable) },
			Decode: func(b []byte) any { return job.DecodeTask(b) }, Want: &unreachable},
		{Name: "kind (recheck)", Encode: rechecked.Encode,
			Decode: func(b []byte) any { return dispatch.DecodeKind(1, b) }, Want: rechecked},
		{Name: "session", Encode: s.Encode, Decode: func(b []byte) any { return string(dispatch.DecodeSession(9, b).Encode()) }, Want: string(s.Encode())},
		{Name: "session (prefetch)", Encode: ahead.Encode,
			Decode: func(b []byte) any { return string(dispatch.DecodeSession(9, b).Encode()) }, Want: string(ahead.Encode())},
		{Name: "lease", Encode: func() []byte { return dispatch.EncodeLease(l) }, Decode: func(b []byte) any { return dispatch.DecodeLease(b) }, Want: l},
		{Name: "session (away)", Encode: parted.Encode,
			Decode: func(b []byte) any { return string(dispatch.DecodeSession(9, b).Encode()) }, Want: string(parted.Encode())},
		{Name: "session (failures)", Encode: failing.Encode,
			Decode: func(b []byte) any { return string(dispatch.DecodeSession(9, b).Encode()) }, Want: string(failing.Encode())},
		{Name: "state", Encode: st.Encode, Decode: func(b []byte) any { return meta.DecodeState(b) }, Want: st},
		{Name: "attempt", Encode: at.Encode, Decode: func(b []byte) any { return string(job.DecodeAttempt(b).Encode()) }, Want: string(at.Encode())},
		{Name: "checkpoint", Encode: sv.Encode, Decode: func(b []byte) any { return job.DecodeCheckpoint(b) }, Want: sv},
		{Name: "idempotency key", Encode: uk.Encode, Decode: func(b []byte) any { return submit.DecodeKey(b) }, Want: uk},
		{Name: "rate", Encode: func() []byte { return dispatch.EncodeRate(1<<40, 5) },
			Decode: func(b []byte) any { tat, n := dispatch.DecodeRate(b); return []uint64{tat, n} }, Want: []uint64{1 << 40, 5}},
		{Name: "window", Encode: func() []byte { return record.EncodeCount(300) },
			Decode: func(b []byte) any { return dispatch.DecodeWindowCount(b) }, Want: uint64(300)},
		{Name: "pause", Encode: func() []byte { return dispatch.EncodePause(1_000_000) },
			Decode: func(b []byte) any { return dispatch.DecodePause(b) }, Want: int64(1_000_000)},
		{Name: "graph references", Encode: func() []byte { return record.EncodeCount(3) },
			Decode: func(b []byte) any { return record.DecodeCount("graph references", b) }, Want: uint64(3)},
		{Name: "fold node", Encode: func() []byte { return record.EncodeCount(15) },
			Decode: func(b []byte) any { return record.DecodeCount("fold node", b) }, Want: uint64(15)},
		{Name: "state (version)", Encode: upgraded.Encode, Decode: func(b []byte) any { return meta.DecodeState(b) }, Want: upgraded},
		{Name: "state (wall clock)", Encode: set.Encode, Decode: func(b []byte) any { return meta.DecodeState(b) }, Want: set},
		{Name: "job (wall clock)", Encode: dated.Encode, Decode: func(b []byte) any { return job.DecodeJob(id, b) }, Want: &dated},
		{Name: "undoing", Encode: undone.Encode, Decode: func(b []byte) any { return job.DecodeCompensation(b) }, Want: undone},
		{Name: "conf", Encode: func() []byte { return store.EncodeConfiguration(3, []byte("c")) },
			Decode: func(b []byte) any { i, c := store.DecodeConfiguration(b); return fmt.Sprint(i, string(c)) }, Want: "3c"},
		{Name: "undoing (nested)", Encode: nested.Encode, Decode: func(b []byte) any { return job.DecodeCompensation(b) }, Want: &nested},
		{Name: "block (history)", Encode: func() []byte { return job.EncodeBlock(retried) },
			Decode: func(b []byte) any { x := make([]job.Step, 1); job.DecodeBlock(b, x); return x }, Want: retried},
		{Name: "group (stopped)", Encode: early.Encode, Decode: func(b []byte) any { return job.DecodeGroup(b) }, Want: &early},
		{Name: "family", Encode: family.Encode, Decode: func(b []byte) any { return job.DecodeFamily(b) }, Want: family},
		{Name: "past run", Encode: func() []byte { return job.EncodePastRun(past) }, Decode: func(b []byte) any { return job.DecodePastRun(b) }, Want: past},
	})
}
