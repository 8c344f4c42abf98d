package batches

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	ba := &batch{id: id, namespace: "ns", name: "n", state: record.BatchClosed, createdMS: 1, expiresMS: 2, finishedMS: 3, retainMS: 4, due: 5,
		total: 6, live: 7, succeeded: 8, failed: 9, canceled: 10, ending: record.BatchExpired, reason: "r", cursor: id, deleting: true,
		hasCallbacks: 7, dueCallbacks: 5, callbackJobs: [numCallbacks]record.JobID{id, {}, id}, error: "e", firstFailed: id}
	cbs := [numCallbacks]*fsmpb.BatchCallback{onComplete: {Graph: []byte("{}"), Data: []byte("1"), RetainMs: 5}}
	create := &fsmpb.CreateBatch{Namespace: "ns", Name: "n", ExpiresMs: 1, RetainMs: 2}
	golden.Test(t, []golden.Record{
		{Name: "batch", Encode: ba.encode, Decode: func(b []byte) any { return decodeBatch(id, b) }, Want: ba},
		{Name: "batch callbacks", Encode: func() []byte { return encodeCallbacks(create, cbs) },
			Decode: func(b []byte) any { return string(encodeCallbacks(create, decodeCallbacks(b))) },
			Want:   string(encodeCallbacks(create, cbs))},
		{Name: "batch member", Encode: func() []byte { return encodeMember(record.JobFailure) },
			Decode: func(b []byte) any { return decodeMember(b) }, Want: record.JobFailure},
	})
}
