package entry_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/fuzz"
	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/record"
)

// FuzzDecodeEntry: an entry, be it plain, packed or amended, is refused, or says the same when it is written again.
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
		plain := add(entry.EncodeEntry(1234, some))
		add(new(entry.Packer).Pack(append(bytes.Clone(plain), bytes.Repeat(plain[1:], entry.PackMin/len(plain[1:]))...)), nil)
		add(entry.WithoutTimer(plain, timer))
	}
	fuzz.Batch{Seeds: seeds, Mutations: 1000, Memory: 72 << 20}.Fuzz(f, func(t *testing.T, data []byte) { // a packed one may have 64 MiB
		e, err := entry.DecodeEntry(data)
		if err != nil {
			return
		}
		for _, c := range e.Commands {
			c.ProtoReflect().SetUnknown(nil) // no program writes what it does not know
		}
		written, err := entry.EncodeEntry(e.NowMs, e.Commands)
		if err != nil {
			t.Fatal(err)
		}
		again, err := entry.DecodeEntry(written)
		if err != nil || !proto.Equal(again, &fsmpb.Entry{NowMs: e.NowMs, Commands: e.Commands}) {
			t.Fatalf("%v came back as %v, %v", e, again, err)
		}
	})
}
