package api

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/api/inbound"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// FuzzEdge passes arbitrary messages to the converters. Each is rejected with a reason, or yields a
// command that can be marshaled.
func FuzzEdge(f *testing.F) {
	var seeds [][]byte
	seed := func(m proto.Message) {
		b, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		seeds = append(seeds, b)
	}
	seed(&apiv1.WorkRequest{Hello: testHello(3)})
	seed(&apiv1.WorkRequest{Reports: []*apiv1.Report{{}, {Fence: &apiv1.Fence{Index: 1}, Outcome: &apiv1.Report_Release{Release: true}},
		{Outcome: &apiv1.Report_Result{}}, {Outcome: &apiv1.Report_Failure{}}}})
	seed(&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{}, {Graph: testGraph(f, "a"), Input: &apiv1.Value{Inline: []byte(`[1]`)}},
		{Graph: testGraph(f, "a"), Input: &apiv1.Value{Blob: &apiv1.Blob{Id: make([]byte, 16), Size: 1, Sha256: make([]byte, 32)}}}}})
	machine, err := fsm.Open(vfs.NewMem(), "state", fsm.Options{})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = machine.Close() })
	s := &server{graphs: newGraphCache(), host: &testHost{m: machine}}
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, b []byte) {
		var work apiv1.WorkRequest
		if proto.Unmarshal(b, &work) == nil {
			if work.GetHello() != nil {
				open, err := convert.ParseHello(work.GetHello())
				checkTranslated(t, open, err)
			}
			cmds, fences, wrong := convert.ParseReports(1, work.GetReports())
			if len(cmds) != len(fences) || len(cmds)+len(wrong.Fences) != len(work.GetReports()) || len(wrong.Answers) != len(wrong.Fences) {
				t.Fatalf("%d reports became %d commands, %d fences, %d refusals", len(work.GetReports()), len(cmds), len(fences), len(wrong.Fences))
			}
			for _, c := range cmds {
				checkTranslated(t, c, nil)
			}
		}
		var submit apiv1.SubmitJobsRequest
		if proto.Unmarshal(b, &submit) == nil {
			for _, j := range submit.GetJobs() {
				_, cmd, err := s.submitOf(j, new(submitted))
				checkTranslated(t, cmd, err)
			}
		}
	})
}

func checkTranslated(t *testing.T, m proto.Message, err error) {
	t.Helper()
	if err != nil {
		var refusal *fsm.Refusal
		if !errors.As(err, &refusal) || refusal.Message == "" || wireCodes[string(refusal.Code)] == 0 {
			t.Fatalf("not a refusal with a reason: %v", err)
		}
		return
	}
	if _, err := proto.Marshal(m); err != nil {
		t.Fatal(err)
	}
}

// FuzzCalls sends arbitrary bodies to the RPCs of a leader. The first byte selects the RPC, and
// streams get Connect's framing. No response may report an internal error, and the state machine's
// invariants must hold.
func FuzzCalls(f *testing.F) {
	var calls []protoreflect.MethodDescriptor
	var seeds [][]byte
	all := apiv1.File_v1_fanfold_proto.Services().Get(0).Methods()
	streams := func(m protoreflect.MethodDescriptor) bool { return m.IsStreamingClient() || m.IsStreamingServer() }
	w := newServerWorld(f)
	job, graph := "01JGFJJZ000000000000000000", testGraph(f, "a")
	for i := range all.Len() {
		m := all.Get(i)
		if m.Name() == "HashState" || m.Name() == "NodeHash" { // they ask other nodes, and wait
			continue
		}
		for _, numbers := range []bool{false, true} {
			q := requestIn(m, "default", job)
			fillIn(q.ProtoReflect(), job, graph, numbers)
			seed := []byte{byte(len(calls))}
			if streams(m) {
				seed = binary.BigEndian.AppendUint32(append(seed, 0), uint32(proto.Size(q)))
			}
			seed, err := proto.MarshalOptions{}.MarshalAppend(seed, q)
			if err != nil {
				f.Fatal(err)
			}
			seeds = append(seeds, seed)
		}
		calls = append(calls, m)
	}
	handler := New(w.leader, Config{IgnoreTokens: true, Logger: slog.New(slog.DiscardHandler)})
	testrun.FuzzBatch{Seeds: seeds, Memory: 64 << 20}.Fuzz(f, func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		m := calls[int(b[0])%len(calls)]
		kind, patience := "application/proto", time.Second
		if streams(m) {
			kind, patience = "application/connect+proto", 10*time.Millisecond // some calls block until the client leaves
		}
		ctx, leave := context.WithTimeout(t.Context(), patience)
		defer leave()
		r := httptest.NewRequestWithContext(ctx, http.MethodPost,
			fmt.Sprintf("%s/%s/%s", w.leader.url, m.Parent().FullName(), m.Name()), bytes.NewReader(b[1:]))
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", kind)
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		if answer.Code == http.StatusInternalServerError {
			t.Fatalf("%s: %s", m.Name(), answer.Body)
		}
	})
}

// fillIn sets the fields that most calls require, and optionally sets every number to 1.
func fillIn(m protoreflect.Message, job string, graph []byte, numbers bool) {
	byName := map[protoreflect.Name]any{
		"id": job, "name": "a", "queue": "default", "step": "only", "worker": "w", "reason": "r", "cron": "0 9 * * *",
		"graph": graph, "inline": []byte("[1]"),
	}
	one := map[protoreflect.Kind]any{
		protoreflect.Int32Kind: int32(1), protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1),
		protoreflect.Uint64Kind: uint64(1), protoreflect.EnumKind: protoreflect.EnumNumber(1),
	}
	for i := range m.Descriptor().Fields().Len() {
		switch f := m.Descriptor().Fields().Get(i); {
		case f.IsList() && f.Message() != nil && m.Has(f):
			fillIn(m.Get(f).List().Get(0).Message(), job, graph, numbers)
		case f.IsList() && f.Message() != nil && (f.Name() == "queues" || f.Name() == "kinds"):
			fillIn(m.Mutable(f).List().AppendMutable().Message(), job, graph, true)
		case f.IsList() || f.IsMap():
		case f.Message() != nil:
			if m.Has(f) || f.Name() == "input" || (numbers && f.Name() != "blob") {
				fillIn(m.Mutable(f).Message(), job, graph, numbers)
			}
		case reflect.TypeOf(byName[f.Name()]) == reflect.TypeOf(m.Get(f).Interface()):
			m.Set(f, protoreflect.ValueOf(byName[f.Name()]))
		case numbers && one[f.Kind()] != nil:
			m.Set(f, protoreflect.ValueOf(one[f.Kind()]))
		}
	}
}

// The body of a webhook is either rejected with a reason or valid as a job's input.
func FuzzPayloadOf(f *testing.F) {
	testrun.FuzzBatch{
		Seeds: testrun.FuzzSeeds("\ufeff{\"type\":\"paid\",\n\"who\":[\"Zo\u00eb \ufffd\",1.5]}", "payload=%7B%7D"),
	}.Fuzz(f, func(t *testing.T, body []byte) {
		doc, err := inbound.ParsePayload(http.Header{}, body)
		checkTranslated(t, &apiv1.Job{Key: string(doc)}, err) // only UTF-8 can be written as a text
		if err == nil && dag.Check(dag.Bytes(doc)) != nil {
			t.Fatalf("%q is taken", doc)
		}
	})
}
