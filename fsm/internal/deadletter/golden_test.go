package deadletter

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	dj := &deadJob{namespace: "ns", finishedMS: 3, id: id, workflow: "w", step: "s", queue: "q", errorType: "T", message: "m", fingerprint: 300}
	rd := &redrive{id: RedriveID(id), start: &fsmpb.StartRedrive{Id: id[:], Namespace: "ns", Jobs: 3, PeriodMs: 1000,
		Discard: true, Reason: "r", Filter: &fsmpb.DeadFilter{
			Workflow: "w", Queue: "q", ErrorType: "e", Fingerprint: 4, SinceMs: 5, UntilMs: 6,
		}}, state: RedriveRunning, startedMS: 1, endedMS: 2, dueMS: 3, cursorMS: 4, cursorJob: id, done: 5, refused: 6, refusal: "no"}
	rd.raw, _ = proto.MarshalOptions{Deterministic: true}.Marshal(rd.start)
	second := *rd
	second.pass, second.secondMS, second.secondJob = passScheduled, 7, id
	bulk := second
	bulk.start = &fsmpb.StartRedrive{Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_CANCEL}}
	bulk.raw, _ = proto.Marshal(bulk.start)
	bulk.advances = 8
	bulk.waiting = "w"
	deep := bulk
	deep.start = &fsmpb.StartRedrive{Bulk: &fsmpb.Bulk{Descendants: true}}
	deep.raw, _ = proto.Marshal(deep.start)
	deep.below = []record.TaskRef{{Job: dj.id, Step: 1, Shard: 2}}
	golden.Test(t, []golden.Record{
		{Name: "dead job", Encode: dj.encode, Decode: func(b []byte) any { return decodeDead(dj.key(), b) }, Want: dj},
		{Name: "redrive", Encode: rd.encode, Decode: func(b []byte) any { return string(decodeRedrive(rd.id, b).encode()) }, Want: string(rd.encode())},
		{Name: "redrive (second pass)", Encode: second.encode,
			Decode: func(b []byte) any { return string(decodeRedrive(rd.id, b).encode()) }, Want: string(second.encode())},
		{Name: "bulk operation", Encode: bulk.encode,
			Decode: func(b []byte) any { return string(decodeRedrive(rd.id, b).encode()) }, Want: string(bulk.encode())},
		{Name: "bulk operation with descendants", Encode: deep.encode,
			Decode: func(b []byte) any { return decodeRedrive(rd.id, b).below }, Want: deep.below},
	})
}
