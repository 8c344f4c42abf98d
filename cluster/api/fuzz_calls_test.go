package api

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/fuzz"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// FuzzCalls sends any body to any call of a leader; the first byte says which, and those of streams have Connect's frames. No answer speaks of
// a bug, and the state machine goes on, with its invariants checked.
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
	fuzz.Batch{Seeds: seeds, Memory: 64 << 20}.Fuzz(f, func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		m := calls[int(b[0])%len(calls)]
		kind, patience := "application/proto", time.Second
		if streams(m) {
			kind, patience = "application/connect+proto", 10*time.Millisecond // some go on until the caller leaves
		}
		ctx, leave := context.WithTimeout(t.Context(), patience)
		defer leave()
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/%s/%s", w.leader.url, m.Parent().FullName(), m.Name()), bytes.NewReader(b[1:]))
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", kind)
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		if answer.Code == http.StatusInternalServerError {
			t.Fatalf("%s: %s", m.Name(), answer.Body)
		}
	})
}

// fillIn gives a request what most calls ask for, and on demand a 1 in every number.
func fillIn(m protoreflect.Message, job string, graph []byte, numbers bool) {
	byName := map[protoreflect.Name]any{"id": job, "name": "a", "queue": "default", "step": "only", "worker": "w", "reason": "r", "cron": "0 9 * * *", "graph": graph, "inline": []byte("[1]")}
	one := map[protoreflect.Kind]any{protoreflect.Int32Kind: int32(1), protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Uint64Kind: uint64(1), protoreflect.EnumKind: protoreflect.EnumNumber(1)}
	for i := range m.Descriptor().Fields().Len() {
		switch f := m.Descriptor().Fields().Get(i); {
		case f.IsList() && f.Message() != nil && m.Has(f):
			fillIn(m.Get(f).List().Get(0).Message(), job, graph, numbers)
		case f.IsList() && f.Message() != nil && (f.Name() == "queues" || f.Name() == "kinds"):
			fillIn(m.Mutable(f).List().AppendMutable().Message(), job, graph, true)
		case f.IsList() || f.IsMap():
		case f.Message() != nil:
			if m.Has(f) || f.Name() == "input" || numbers && f.Name() != "blob" {
				fillIn(m.Mutable(f).Message(), job, graph, numbers)
			}
		case reflect.TypeOf(byName[f.Name()]) == reflect.TypeOf(m.Get(f).Interface()):
			m.Set(f, protoreflect.ValueOf(byName[f.Name()]))
		case numbers && one[f.Kind()] != nil:
			m.Set(f, protoreflect.ValueOf(one[f.Kind()]))
		}
	}
}

// FuzzPayloadOf: the body of a webhook is refused with a reason, or is one that a job can have for its input.
func FuzzPayloadOf(f *testing.F) {
	fuzz.Batch{Seeds: fuzz.Texts("\ufeff{\"type\":\"paid\",\n\"who\":[\"Zo\u00eb \ufffd\",1.5]}", "payload=%7B%7D")}.Fuzz(f, func(t *testing.T, body []byte) {
		doc, err := payloadOf(http.Header{}, body)
		checkTranslated(t, &apiv1.Job{Key: string(doc)}, err) // only UTF-8 can be written as a text
		if err == nil && dag.Check(dag.Bytes(doc)) != nil {
			t.Fatalf("%q is taken", doc)
		}
	})
}
