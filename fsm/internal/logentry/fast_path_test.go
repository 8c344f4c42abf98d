package logentry_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// drawMessage fills a message with random values and leaves some fields unset. If bad is set, some
// strings are not valid UTF-8.
func drawMessage(t *rapid.T, m protoreflect.Message, bad bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.IsMap() || f.IsList() || rapid.IntRange(0, 3).Draw(t, "absent") == 0 {
			continue
		}
		switch f.Kind() {
		case protoreflect.MessageKind:
			drawMessage(t, m.Mutable(f).Message(), bad)
		case protoreflect.StringKind:
			s := rapid.StringN(0, 20, 40).Draw(t, "string")
			if bad && rapid.Bool().Draw(t, "bad") {
				s += "\xff"
			}
			m.Set(f, protoreflect.ValueOfString(s))
		case protoreflect.BytesKind:
			m.Set(f, protoreflect.ValueOfBytes(rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "bytes")))
		case protoreflect.BoolKind:
			m.Set(f, protoreflect.ValueOfBool(rapid.Bool().Draw(t, "bool")))
		case protoreflect.Int64Kind:
			m.Set(f, protoreflect.ValueOfInt64(rapid.Int64().Draw(t, "int64")))
		case protoreflect.Uint64Kind:
			m.Set(f, protoreflect.ValueOfUint64(rapid.Uint64().Draw(t, "uint64")))
		case protoreflect.Uint32Kind:
			m.Set(f, protoreflect.ValueOfUint32(rapid.Uint32().Draw(t, "uint32")))
		default:
			t.Fatalf("%s: no values for this kind of field", f.FullName())
		}
	}
}

func drawHot(t *rapid.T, bad bool) *fsmpb.Command {
	c := rapid.SampledFrom([]*fsmpb.Command{
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: new(fsmpb.SubmitJob)}},
		{Kind: &fsmpb.Command_CompleteTask{CompleteTask: new(fsmpb.CompleteTask)}},
		{Kind: &fsmpb.Command_FailTask{FailTask: new(fsmpb.FailTask)}},
		{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: new(fsmpb.ReleaseTask)}},
	}).Draw(t, "kind")
	c = proto.CloneOf(c)
	m := c.ProtoReflect()
	drawMessage(t, m.Mutable(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message(), bad)
	return c
}

// AppendCommand must produce the library's bytes and errors: invalid UTF-8 must not reach the log.
func TestAppendCommand_IsWhatTheLibraryWrites(t *testing.T) {
	testrun.Check(t, func(t *rapid.T) {
		c := drawHot(t, rapid.Bool().Draw(t, "with bad strings"))
		want, refused := proto.MarshalOptions{Deterministic: true}.Marshal(&fsmpb.Entry{Commands: []*fsmpb.Command{c}})
		got, err := logentry.AppendCommand([]byte("before"), c)
		if (err != nil) != (refused != nil) {
			t.Fatalf("error %v, and the library says %v", err, refused)
		}
		if err == nil && string(got) != "before"+string(want) {
			t.Fatalf("wrote %x\nwant   %x", got[len("before"):], want)
		}
		if n := len(got) - len("before"); err == nil && n > logentry.CommandSize(c) {
			t.Fatalf("%d bytes, and CommandSize said %d", n, logentry.CommandSize(c))
		}
	})
}

// DecodeEntry must agree with the library for all kinds of commands, and for corrupt entries.
func TestDecodeEntry_IsWhatTheLibraryReads(t *testing.T) {
	others := fsmtest.GoldenCommands()
	testrun.Check(t, func(t *rapid.T) {
		data := logentry.AppendHeader(nil, rapid.Int64().Draw(t, "now"))
		for range rapid.IntRange(0, 4).Draw(t, "commands") {
			c := rapid.SampledFrom(others).Draw(t, "other")
			if rapid.Bool().Draw(t, "hot") {
				c = drawHot(t, false)
			}
			data, _ = logentry.AppendCommand(data, c)
		}
		compareDecoders(t, data)
		damaged := bytes.Clone(data)
		switch at := rapid.IntRange(1, len(data)).Draw(t, "damaged at"); rapid.IntRange(0, 2).Draw(t, "how") {
		case 0:
			damaged = damaged[:at]
		case 1:
			damaged = append(damaged, data[at:]...) // repeat some fields, possibly from the middle of one
		default:
			damaged[at-1] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
			damaged[0] = logentry.FormatEntry
		}
		compareDecoders(t, damaged)
	})
}

// hasLongNumber reports whether data may contain an oversized varint, which only the library
// rejects.
func hasLongNumber(data []byte) bool {
	run := 0
	for _, b := range data {
		run++
		if b < 0x80 {
			run = 0
		}
		if run == 4 {
			return true
		}
	}
	return false
}

func compareDecoders(t *rapid.T, data []byte) {
	want := new(fsmpb.Entry)
	refused := proto.Unmarshal(data[1:], want)
	got, err := logentry.DecodeEntry(data)
	if err == nil && refused != nil && hasLongNumber(data) {
		return
	}
	if (err != nil) != (refused != nil) {
		t.Fatalf("%x: error %v, and the library says %v", data, err, refused)
	}
	if err == nil && !proto.Equal(got, want) {
		t.Fatalf("%x\n got %v\nwant %v", data, got, want)
	}
}

// An entry with invalid UTF-8, which no node writes, is rejected.
func TestDecodeEntry_BadStringsAreRefused(t *testing.T) {
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), "1")
	c.GetSubmitJob().Key = "plain"
	data, err := logentry.EncodeEntry(1, []*fsmpb.Command{c})
	if err != nil {
		t.Fatal(err)
	}
	data = bytes.Replace(data, []byte("plain"), []byte("pla\xffn"), 1)
	if _, err := logentry.DecodeEntry(data); err == nil || !strings.Contains(err.Error(), "invalid UTF-8") {
		t.Errorf("got %v", err)
	}
}

// BenchmarkEntry encodes and decodes an entry of 500 submissions and 500 completions, with the
// generated codecs and with the library.
func BenchmarkEntry(b *testing.B) {
	cmds := fsmtest.BenchSubmits(fsmtest.BenchBatch, dag.Encode(fsmtest.Chain(b, 1)))
	for i := range fsmtest.BenchBatch {
		cmds = append(cmds, fsmtest.Complete(txn.Grant{Session: 1, Fence: record.Fence{Index: 1000, Pos: uint32(i)},
			Task: record.TaskRef{Job: fsmtest.JobID("a")}}, `{"ok":true}`))
	}
	data, err := logentry.EncodeEntry(1, cmds)
	if err != nil {
		b.Fatal(err)
	}
	frames := make([]byte, 0, 2*len(data))
	library := proto.MarshalOptions{Deterministic: true}
	for _, run := range []struct {
		name string
		f    func() error
	}{
		{"write", func() (err error) {
			frames = frames[:0]
			for _, c := range cmds {
				frames, err = logentry.AppendCommand(frames, c)
			}
			return err
		}},
		{"write by the library", func() error {
			_, err := library.MarshalAppend(frames[:0], &fsmpb.Entry{NowMs: 1, Commands: cmds})
			return err
		}},
		{"read", func() error { _, err := logentry.DecodeEntry(data); return err }},
		{"read by the library", func() error { return proto.Unmarshal(data[1:], new(fsmpb.Entry)) }},
	} {
		b.Run(run.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := run.f(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
