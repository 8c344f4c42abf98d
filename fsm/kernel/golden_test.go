package kernel

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/golden"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	f := record.Fence{Index: 300, Pos: 7}
	tk := &Task{State: record.TaskStarted, Attempts: 2, Crashes: 1, Session: 9, Fence: f, Seq: 77, Part: 78, Due: 88, cursor: []uint64{1, 300}, Tries: 5, since: 99, Saves: 3, SavedBytes: 400}
	j := &Job{
		ID: id, Namespace: "ns", Graph: record.GraphHash(id), State: record.JobFailure, CreatedMS: 1, NotBefore: 2, FinishedMS: 3, RetainMS: 4, PurgeMS: 5,
		Key: "k", Reason: "r", Left: 6, Failed: true, FailedAt: record.TaskRef{Job: id, Step: 1, Shard: 2}, Round: 7, Blobs: 8, limitMS: 11, Logged: true, Bytes: 9, Opts: noOptions,
		Steps: []Step{{Task: Task{State: record.TaskRetry, Attempts: 1, Due: 9}, Waiting: 2}},
	}
	carrying := *j
	carrying.carried = carried{input: encodeValue(Value{Inline: []byte(`1`)}), result: encodeResult(result{Fence: f, Value: Value{Inline: []byte(`2`)}})}
	g := &Group{Total: 10, Next: 3, Limit: 10, cursor: []uint64{5}, Ok: 2, Dead: 1, Live: 4, Held: 3, Retry: 1, Crash: 2, Queued: true, Seq: 99, Part: 78, Discarded: 1}
	bl := &blobRef{ID: record.BlobID(id), size: 300000, sum: [32]byte{1, 2, 3}}
	by := Run{Number: 2, Session: 9, Worker: "w", Began: 10, Ended: 12}
	r := result{Fence: f, Dead: true, Value: Value{Inline: []byte(`{"a":1}`)}, By: by}
	rb := result{Fence: f, Value: Value{Blob: bl}}
	up := &blob{size: 300000, chunks: 2, owner: id, expires: 5, sums: bytes.Repeat([]byte{1}, 64)}
	q := &Queue{ID: 1, Namespace: "ns", Name: "q", Pending: 5, Started: 6, Paused: true, AgeingMS: -1, Weights: map[string]uint32{"a": 2, "b": 3}, vtime: 7, tag: 8, Live: Tally{7, 300}}
	pt := &partition{id: 78, queue: 1, Name: "p", waiting: 2, leased: 3, tag: 4}
	lim := &Limit{ID: 3, Namespace: "ns", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", Per: true, Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 5, Burst: 2, Period: 1000}
	ct := &Control{Draining: true, Budget: FsmBudget{1, 2}, PurgeSeq: 3, PurgeCursor: []byte("key"), PurgeDue: 4, Purged: 5}
	for i := range EndedStates {
		q.Ended[i] = Tally{uint64(i), 8}
		ct.Keep[i] = Keep{AgeMS: 6, Count: 7, Bytes: uint64(i), Due: 9, Listed: true, Cursor: id}
	}
	k := &Kind{ID: 1, Namespace: "ns", Name: "t", Types: "x", live: 3}
	s := &Session{ID: 9, Namespace: "ns", Worker: "w", OpenedMS: 1, TtlMS: 2, Draining: true, nonce: []byte("nonce"),
		Kinds: []*fsmpb.TaskKind{{Name: "t", Types: "x"}}, Labels: map[string]string{"a": "b", "c": "d"}}
	s.Slots = []*slotGroup{{s: s, Queue: 1, Slots: 3, pass: 6}}
	s.Shared, s.Strict, s.pass = 4, true, 5
	ahead := *s
	ahead.Slots = []*slotGroup{{s: &ahead, Queue: 1, Slots: 3, pass: 6, Prefetch: 300}}
	parted := *s
	parted.Away = true
	l := &Lease{Ref: record.TaskRef{Job: id, Step: 1, Shard: 2}, Queue: 4, Kind: 5, Part: 78, Revoked: true, Cause: "JOB_FAILED", GrantedMS: 5, LimitMS: 6, PulseMS: 7}
	st := State{Index: 300, term: 2, NowMS: 5, NextSeq: 6, nextSession: 7, cluster: [16]byte(id), version: Version1}
	for i, c := range counters(&st.Counters) {
		*c = uint64(i + 1)
	}
	upgraded := st
	upgraded.version = Version2
	at := &attempt{Run: by, Fence: f, Why: EndError, Err: &fsmpb.Error{Type: "T", Message: "m", Stack: "s"}}
	sv := saved{fence: f, seq: 4, Name: "charge", Data: []byte(`{"a":1}`)}
	uk := &userKey{job: id, sum: [16]byte{1, 2}, until: 300}
	set, dated := upgraded, *j // after the wall clock was set
	set.AheadMS, dated.ByWall = -300, true
	undone := &Undoing{By: id, State: UndoStuck, Why: "w", Times: []Undone{{Step: 3, Times: 300}}}
	nested := *undone
	nested.Marked, nested.Partial, nested.Reverted, nested.Count, nested.Waiter = true, true, true, 2, record.TaskRef{Job: id, Step: 4}
	retried := []Step{{Task: Task{State: record.TaskBlocked}, Waiting: 2, stepHistory: stepHistory{marks: markTaken | markCompensated, epoch: 3, delayDue: 300}}}
	early := *g
	early.stopped = stopped{fatal: 3, skipped: true}
	golden.Test(t, []golden.Record{
		{Name: "task", Encode: func() []byte { return encodeTask(tk) }, Decode: func(b []byte) any { return DecodeTask(b) }, Want: tk},
		{Name: "job", Encode: j.encode, Decode: func(b []byte) any { return DecodeJob(id, b) }, Want: j},
		{Name: "job (carries its values)", Encode: carrying.encode, Decode: func(b []byte) any { return DecodeJob(id, b) }, Want: &carrying},
		{Name: "block", Encode: func() []byte { return encodeBlock(j.Steps) }, Decode: func(b []byte) any { x := make([]Step, 1); decodeBlock(b, x); return x }, Want: j.Steps},
		{Name: "group", Encode: g.encode, Decode: func(b []byte) any { return DecodeGroup(b) }, Want: g},
		{Name: "result", Encode: func() []byte { return encodeResult(r) }, Decode: func(b []byte) any { return DecodeResult(b) }, Want: r},
		{Name: "result blob", Encode: func() []byte { return encodeResult(rb) }, Decode: func(b []byte) any { return DecodeResult(b) }, Want: rb},
		{Name: "value", Encode: func() []byte { return encodeValue(Value{Blob: bl}) }, Decode: func(b []byte) any { return decodeValue(b) }, Want: Value{Blob: bl}},
		{Name: "blob", Encode: up.encode, Decode: func(b []byte) any { return decodeBlob(b) }, Want: up},
		{Name: "queue", Encode: q.encode, Decode: func(b []byte) any { return DecodeQueue(1, b) }, Want: q},
		{Name: "limit", Encode: lim.Encode, Decode: func(b []byte) any { return DecodeLimit(3, b) }, Want: lim},
		{Name: "control", Encode: ct.Encode, Decode: func(b []byte) any { return DecodeControl(b) }, Want: ct},
		{Name: "partition", Encode: pt.encode, Decode: func(b []byte) any { return DecodePartition(78, b) }, Want: pt},
		{Name: "kind", Encode: k.encode, Decode: func(b []byte) any { return DecodeKind(1, b) }, Want: k},
		{Name: "session", Encode: s.encode, Decode: func(b []byte) any { return string(DecodeSession(9, b).encode()) }, Want: string(s.encode())},
		{Name: "session (prefetch)", Encode: ahead.encode, Decode: func(b []byte) any { return string(DecodeSession(9, b).encode()) }, Want: string(ahead.encode())},
		{Name: "lease", Encode: func() []byte { return encodeLease(l) }, Decode: func(b []byte) any { return DecodeLease(b) }, Want: l},
		{Name: "session (away)", Encode: parted.encode, Decode: func(b []byte) any { return string(DecodeSession(9, b).encode()) }, Want: string(parted.encode())},
		{Name: "state", Encode: st.encode, Decode: func(b []byte) any { return decodeState(b) }, Want: st},
		{Name: "attempt", Encode: at.encode, Decode: func(b []byte) any { return string(DecodeAttempt(b).encode()) }, Want: string(at.encode())},
		{Name: "checkpoint", Encode: sv.encode, Decode: func(b []byte) any { return DecodeSaved(b) }, Want: sv},
		{Name: "idempotency key", Encode: uk.encode, Decode: func(b []byte) any { return decodeUserKey(b) }, Want: uk},
		{Name: "rate", Encode: func() []byte { return encodeRate(1<<40, 5) }, Decode: func(b []byte) any { tat, n := DecodeRate(b); return []uint64{tat, n} }, Want: []uint64{1 << 40, 5}},
		{Name: "window", Encode: func() []byte { return record.EncodeCount(300) }, Decode: func(b []byte) any { return DecodeBegan(b) }, Want: uint64(300)},
		{Name: "pause", Encode: func() []byte { return encodePause(1_000_000) }, Decode: func(b []byte) any { return DecodePause(b) }, Want: int64(1_000_000)},
		{Name: "graph references", Encode: func() []byte { return record.EncodeCount(3) }, Decode: func(b []byte) any { return record.DecodeCount("graph references", b) }, Want: uint64(3)},
		{Name: "fold node", Encode: func() []byte { return record.EncodeCount(15) }, Decode: func(b []byte) any { return record.DecodeCount("fold node", b) }, Want: uint64(15)},
		{Name: "state (version)", Encode: upgraded.encode, Decode: func(b []byte) any { return decodeState(b) }, Want: upgraded},
		{Name: "state (wall clock)", Encode: set.encode, Decode: func(b []byte) any { return decodeState(b) }, Want: set},
		{Name: "job (wall clock)", Encode: dated.encode, Decode: func(b []byte) any { return DecodeJob(id, b) }, Want: &dated},
		{Name: "undoing", Encode: undone.Encode, Decode: func(b []byte) any { return DecodeUndoing(b) }, Want: undone},
		{Name: "conf", Encode: func() []byte { return store.EncodeConfiguration(3, []byte("c")) }, Decode: func(b []byte) any { i, c := store.DecodeConfiguration(b); return fmt.Sprint(i, string(c)) }, Want: "3c"},
		{Name: "undoing (nested)", Encode: nested.Encode, Decode: func(b []byte) any { return DecodeUndoing(b) }, Want: &nested},
		{Name: "block (history)", Encode: func() []byte { return encodeBlock(retried) }, Decode: func(b []byte) any { x := make([]Step, 1); decodeBlock(b, x); return x }, Want: retried},
		{Name: "group (stopped)", Encode: early.encode, Decode: func(b []byte) any { return DecodeGroup(b) }, Want: &early},
	})
}
