package tasklog

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	f := record.Fence{Index: 300, Pos: 7}
	jl := &jobLog{First: 3, Next: 300, Bytes: 5000, Dropped: 7}
	tl := &taskLog{bytes: 800, chunks: []chunkInfo{{3, 300}, {200, 500}}}
	lc := &logChunk{ref: record.TaskRef{Step: 1, Shard: 300}, fence: f, attempt: 2, lines: []*fsmpb.LogLine{{TimeMs: 5, Level: -4, Text: "hello"}}}
	later := *lc
	later.run = 300
	golden.Test(t, []golden.Record{
		{Name: "job log", Encode: jl.encode, Decode: func(b []byte) any { return DecodeJobLog(b) }, Want: jl},
		{Name: "task log", Encode: tl.encode, Decode: func(b []byte) any { return decodeTaskLog(b) }, Want: tl},
		{Name: "log chunk", Encode: lc.encode, Decode: func(b []byte) any { return string(decodeLogChunk(b).encode()) }, Want: string(lc.encode())},
		{Name: "log chunk (later run)", Encode: later.encode, Decode: func(b []byte) any { return decodeLogChunk(b).run }, Want: later.run},
	})
}
