package fsm_test

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// TestGolden_Log pins the encoding of every command. Running clusters have these bytes in their
// logs, so lines may be added but never changed.
func TestGolden_Log(t *testing.T) {
	datadriven.RunTest(t, "testdata/log.golden", func(t *testing.T, d *datadriven.TestData) string {
		var b strings.Builder
		for _, c := range fsmtest.GoldenCommands() {
			e, err := logentry.EncodeEntry(1234, []*fsmpb.Command{c})
			if err != nil {
				t.Fatal(err)
			}
			back, err := logentry.DecodeEntry(e)
			if err != nil || back.NowMs != 1234 || len(back.Commands) != 1 || !proto.Equal(back.Commands[0], c) {
				t.Fatalf("%v came back as %v, %v", c, back, err)
			}
			fmt.Fprintf(&b, "%T %x\n", c.Kind, e)
		}
		return b.String()
	})
}

// TestGolden_LogHasEveryField checks that the samples set every field of every command, including
// nested messages and job options. A new field needs a new sample, because existing lines never
// change.
func TestGolden_LogHasEveryField(t *testing.T) {
	set := make(map[protoreflect.FullName]bool)
	var look func(protoreflect.Message)
	look = func(m protoreflect.Message) {
		m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			set[f.FullName()] = true
			switch {
			case f.IsMap() || f.Kind() != protoreflect.MessageKind:
			case f.IsList():
				for i := range v.List().Len() {
					look(v.List().Get(i).Message())
				}
			default:
				look(v.Message())
			}
			return true
		})
	}
	for _, c := range fsmtest.GoldenCommands() {
		look(c.ProtoReflect())
		options := new(fsmpb.JobOptions)
		if err := proto.Unmarshal(c.GetSubmitJob().GetOptions(), options); err != nil {
			t.Fatal(err)
		}
		look(options.ProtoReflect())
	}
	seen := make(map[protoreflect.FullName]bool)
	var need func(protoreflect.MessageDescriptor)
	need = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] || m.IsMapEntry() {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if !set[f.FullName()] {
				t.Errorf("no sample command has %s: append a row to fsm/internal/samplecommands/table.go", f.FullName())
			}
			if f.Kind() == protoreflect.MessageKind {
				need(f.Message())
			}
		}
	}
	need((&fsmpb.Command{}).ProtoReflect().Descriptor())
	need((&fsmpb.JobOptions{}).ProtoReflect().Descriptor())
}

// TestGolden_LogDecodes checks that the pinned bytes decode, independently of the encoder.
func TestGolden_LogDecodes(t *testing.T) {
	datadriven.RunTest(t, "testdata/log.golden", func(t *testing.T, d *datadriven.TestData) string {
		for line := range strings.SplitSeq(strings.TrimSpace(d.Expected), "\n") {
			name, data, _ := strings.Cut(line, " ")
			raw, err := hex.DecodeString(data)
			if err != nil {
				t.Fatal(err)
			}
			e, err := logentry.DecodeEntry(raw)
			if err != nil || fmt.Sprintf("%T", e.Commands[0].Kind) != name {
				t.Fatalf("%s: %v %v", name, e, err)
			}
		}
		return d.Expected
	})
}

// TestGolden_Snapshot pins the snapshot of a fixed history, and checks that the pinned bytes can be
// restored.
func TestGolden_Snapshot(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: bytes.Repeat([]byte{1}, 16)}}})
	r := h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	h.Apply(fsmtest.Complete(r.Grants[0], `2`))
	if err := h.M.SetConfiguration(4, 1, []byte("conf")); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if _, err := h.M.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	datadriven.RunTest(t, "testdata/snapshot.golden", func(t *testing.T, d *datadriven.TestData) string {
		if flag.Lookup("rewrite").Value.String() != "true" {
			raw, err := hex.DecodeString(strings.ReplaceAll(d.Expected, "\n", ""))
			if err != nil {
				t.Fatal(err)
			}
			w, err := fsm.RestoreSnapshot(vfs.NewMem(), "x", bytes.NewReader(raw), txn.Options{})
			if err != nil || w.Index != 4 || string(w.Configuration) != "conf" {
				t.Fatalf("the pinned snapshot: %+v, %v", w, err)
			}
		}
		var out strings.Builder
		for s := hex.EncodeToString(b.Bytes()); len(s) > 0; s = s[min(120, len(s)):] {
			out.WriteString(s[:min(120, len(s))] + "\n")
		}
		return out.String()
	})
}
