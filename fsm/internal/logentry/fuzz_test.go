package logentry_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzDecodeEntry checks that a plain, compressed or amended entry is either rejected or survives a
// round trip.
func FuzzDecodeEntry(f *testing.F) {
	var seeds [][]byte
	add := func(data []byte, err error) []byte {
		if err != nil {
			f.Fatal(err)
		}
		seeds = append(seeds, data)
		return data
	}
	timer := hex.EncodeToString(record.KeyTimer(5, 1, record.TaskRef{}))
	for some := range slices.Chunk(fsmtest.GoldenCommands(), 3) {
		plain := add(logentry.EncodeEntry(1234, some))
		add(new(logentry.Packer).Pack(append(bytes.Clone(plain), bytes.Repeat(plain[1:], packMin/len(plain[1:]))...)), nil)
		add(logentry.WithoutTimer(plain, timer))
	}
	// an entry may decompress to 64 MiB
	testrun.FuzzBatch{Seeds: seeds, Mutations: 1000, Memory: 72 << 20}.Fuzz(f, func(t *testing.T, data []byte) {
		e, err := logentry.DecodeEntry(data)
		if err != nil {
			return
		}
		for _, c := range e.Commands {
			c.ProtoReflect().SetUnknown(nil) // a node never writes unknown fields
		}
		written, err := logentry.EncodeEntry(e.NowMs, e.Commands)
		if err != nil {
			t.Fatal(err)
		}
		again, err := logentry.DecodeEntry(written)
		if err != nil || !proto.Equal(again, &fsmpb.Entry{NowMs: e.NowMs, Commands: e.Commands}) {
			t.Fatalf("%v came back as %v, %v", e, again, err)
		}
	})
}
