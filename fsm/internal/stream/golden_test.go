package stream

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	fence := record.Fence{Index: 300, Pos: 7}
	path := segment{run: 1, step: 2, functionRun: 3, shard: 300, epoch: 5}.path()
	batch := &event{
		timeMS: 1, previous: 2, name: "s", values: []byte("[1]"),
		path: path, fence: fence, entry: 3, saves: 4, subStep: "o", owner: 5,
	}
	withdrawal := &event{timeMS: 1, name: "s", withdrawn: []uint64{2, 300}}
	h := job.StreamHeader{Expired: 1, Last: 2, ExpiredMS: 3, EarlierRuns: 4, RunBytes: 5, Bytes: 6}
	r := receipt{fence, 2}
	asEvent := func(b []byte) any { return decodeEvent(b) }
	asHeader := func(b []byte) any { return job.DecodeStreamHeader(b) }
	golden.Test(t, []golden.Record{
		{Name: "stream batch", Encode: batch.encode, Decode: asEvent, Want: batch},
		{Name: "stream withdrawal", Encode: withdrawal.encode, Decode: asEvent, Want: withdrawal},
		{Name: "stream header", Encode: h.Encode, Decode: asHeader, Want: h},
		{Name: "stream receipt", Encode: r.encode, Decode: func(b []byte) any { return decodeReceipt(b) }, Want: r},
	})
}
