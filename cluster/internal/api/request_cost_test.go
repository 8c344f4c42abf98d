package api

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The cost of a request is all that a follower and the leader allocate for it, garbage included.
// That is more than their peak, and does not depend on when the collector runs.
const (
	costOfCall  = 2 << 20
	costPerByte = 64        // for text, and for a request that is rejected before it is decoded
	costOfLists = 256 << 20 // for the longest list that is decoded
)

var everyField = flag.Bool("every-field", false, "measure the cost of every field of every call")

// fieldPath leads from a request to one of its fields.
type fieldPath []protoreflect.FieldDescriptor

func (p fieldPath) last() protoreflect.FieldDescriptor { return p[len(p)-1] }

func fieldPaths(m protoreflect.MessageDescriptor, above fieldPath) (all []fieldPath) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		path := append(slices.Clone(above), f)
		all = append(all, path)
		if f.Message() != nil && !f.IsMap() && !slices.Contains(above, f) {
			all = append(all, fieldPaths(f.Message(), path)...)
		}
	}
	return all
}

// encodings holds one request in both formats.
type encodings struct {
	proto []byte
	json  string
}

// request returns a request that has only the field at p, which is given already encoded.
func (p fieldPath) request(field encodings) encodings {
	e := encodings{field.proto, fmt.Sprintf("{%q:%s}", p.last().JSONName(), field.json)}
	for _, f := range slices.Backward(p[:len(p)-1]) {
		if f.IsList() {
			e.json = "[" + e.json + "]"
		}
		e = encodings{lengthDelimited(f.Number(), e.proto), fmt.Sprintf("{%q:%s}", f.JSONName(), e.json)}
	}
	return e
}

func lengthDelimited(n protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), value)
}

// withElements returns a request whose list or map at p has n elements of the smallest size.
func (p fieldPath) withElements(n int) encodings {
	f := p.last()
	if !f.IsMap() {
		element := `"",`
		if f.Message() != nil {
			element = "{},"
		}
		return p.request(encodings{bytes.Repeat(lengthDelimited(f.Number(), nil), n), "[" + strings.Repeat(element, n)[:3*n-1] + "]"})
	}
	value := `""`
	if f.MapValue().Kind() == protoreflect.Uint32Kind {
		value = "1"
	}
	var wire, text []byte
	for i := range n {
		key := []byte{byte('0' + i&31), byte('0' + i>>5&31), byte('0' + i>>10&31), byte('0' + i>>15&31)}
		wire = append(protowire.AppendTag(wire, f.Number(), protowire.BytesType), 6, 0x0a, 4)
		wire = append(wire, key...)
		text = append(append(append(append(text, `,"`...), key...), `":`...), value...)
	}
	return p.request(encodings{wire, "{" + string(text[1:]) + "}"})
}

// withText returns a request whose field at p has a text that grows when an error quotes it.
func (p fieldPath) withText(size int) encodings {
	text := strings.Repeat("\x7f", size)
	quoted := `"` + text + `"`
	if p.last().IsList() {
		quoted = "[" + quoted + "]"
	}
	return p.request(encodings{lengthDelimited(p.last().Number(), []byte(text)), quoted})
}

// costMeter sends requests to a follower, so that forwarding and relaying are measured too.
type costMeter struct {
	*serverWorld
	http *http.Client
}

func newCostMeter(t *testing.T) costMeter {
	if testing.Short() {
		t.Skip("the race detector, which runs the short tests, changes what is allocated")
	}
	w := newServerWorld(t)
	client := &http.Client{Transport: &http.Transport{Protocols: unencryptedHTTP2()}}
	t.Cleanup(client.CloseIdleConnections)
	return costMeter{w, client}
}

// post fails the test if a request costs more than limit. It returns the start of the response.
func (m costMeter) post(what, path string, body []byte, limit int, header ...string) (status int, response string) {
	m.t.Helper()
	r, _ := http.NewRequestWithContext(m.t.Context(), http.MethodPost, m.follower.url+path, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	res, err := m.http.Do(r)
	if err != nil {
		m.t.Fatalf("%s: %v", what, err)
	}
	defer res.Body.Close()
	start, _ := io.ReadAll(io.LimitReader(res.Body, 1000))
	_, _ = io.Copy(io.Discard, res.Body)
	runtime.ReadMemStats(&after)
	if cost := after.TotalAlloc - before.TotalAlloc; cost > uint64(limit) {
		m.t.Errorf("%s: %d KiB cost %d KiB, more than %d: %d %.200q", what, len(body)>>10, cost>>10, limit>>10, res.StatusCode, start)
	}
	return res.StatusCode, string(start)
}

// call sends a request in both formats. A limit of 0 is in proportion to its size.
func (m costMeter) call(rpc protoreflect.MethodDescriptor, what string, e encodings, limit int) (responses []string) {
	m.t.Helper()
	for format, body := range map[string][]byte{"proto": e.proto, "json": []byte(e.json)} {
		kind := "application/" + format
		if rpc.IsStreamingClient() || rpc.IsStreamingServer() {
			kind, body = "application/connect+"+format, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)
		}
		_, response := m.post(fmt.Sprint(rpc.Name(), " in ", format, " with ", what), servicePath+string(rpc.Name()), body,
			max(limit, costOfCall+costPerByte*len(body)), "Content-Type", kind)
		responses = append(responses, response)
	}
	return responses
}

func TestRequestCost_OfDisguisedLists(t *testing.T) {
	m := newCostMeter(t)
	const send = servicePath + "SendWork"
	fields := (&apiv1.SendWorkRequest{}).ProtoReflect().Descriptor().Fields()
	work := fields.ByName("work")
	reports := work.Message().Fields().ByName("reports").Number()

	merged := bytes.Repeat(lengthDelimited(work.Number(), bytes.Repeat(lengthDelimited(reports, nil), 1000)), 500)
	m.post("messages that are merged", send, merged, 16<<20, "Content-Type", "application/proto")
	// The generated decoder reads the low 32 bits of a field number.
	aliased := protowire.AppendVarint(nil, (1<<32|uint64(reports))<<3|uint64(protowire.BytesType))
	aliased = append(append(aliased, 0), bytes.Repeat(lengthDelimited(reports, nil), 500_000)...)
	m.post("a field number out of range", servicePath+"Work", append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(aliased))), aliased...),
		16<<20, "Content-Type", "application/connect+proto")

	_, response := m.post("a long name", servicePath+"ListDeliveries", []byte(`{"endpoint":"`+strings.Repeat("\x7f", 2<<20)+`"}`), 16<<20)
	if !strings.Contains(response, "the field endpoint is longer") {
		t.Errorf("a long name: %.200s", response)
	}

	for _, graph := range []string{
		`{"v":1,"steps":[` + strings.Repeat("0,", dag.MaxEncoded/2-100) + `0]}`,
		`{"v":1,"output":{"any":[` + strings.Repeat("0,", dag.MaxEncoded/2-100) + `0]}}`,
		`{"v":1,"steps":[{"name":"a","kind":"job","graph":{"v":1,"steps":[` + strings.Repeat("{},", dag.MaxEncoded/3-100) + `{}]}}]}`,
	} {
		_, response := m.post("a graph", servicePath+"SubmitJobs", []byte(`{"jobs":[{"graph":`+graph+`}]}`), 48<<20)
		if !strings.Contains(response, "it has more than") {
			t.Errorf("the graph %.40s: %.200s", graph, response)
		}
	}
}

// A decompressor that went on would find that the checksum is missing.
func TestRequestCost_ACompressedBodyIsInflatedOnlyToTheLimit(t *testing.T) {
	m := newCostMeter(t)
	var body bytes.Buffer
	z, _ := gzip.NewWriterLevel(&body, gzip.BestSpeed)
	_, _ = z.Write(make([]byte, readMax+1<<20))
	_ = z.Flush()
	_, response := m.post("zeros", servicePath+"GetJob", body.Bytes(), 6*readMax, "Content-Encoding", "gzip")
	if !strings.Contains(response, "resource_exhausted") || !strings.Contains(response, "not decompressed further") {
		t.Error(response)
	}
}

func TestRequestCost_OfThePlainAPI(t *testing.T) {
	m := newCostMeter(t)
	const n = 500_000
	list := func(element string) string { return strings.Repeat(element+",", n) + element }
	for _, c := range []struct{ path, body string }{
		{"worker/report", `{"reports":[` + list("{}") + `]}`},
		{"worker/report", `{"REPORTS":[` + list("0") + `]}`},
		{"worker/report", `{"reports":[{` + list(`"a":0`) + `}]}`},
		{"worker/report", `{"reports":[{"error":{` + list(`"a":0`) + `}}]}`},
		{"worker/poll", `{"tasks":[` + list(`""`) + `]}`},
		{"worker/poll", `{"queues":{` + list(`"a":1`) + `}}`},
		{"worker/poll", `{` + list(`"queues":{"a":1}`)[:17*n/4-1] + `}`},
		{"worker/heartbeat", `{"running":[` + list("null") + `]}`},
		{"jobs", `{` + list(`"a":0`) + `}`},
		{"jobs", `{"task":"a","typo":1,"input":[` + list("[0]") + `]}`},
	} {
		what := fmt.Sprintf("%s with %.30s", c.path, c.body)
		if status, response := m.post(what, "/v1/"+c.path, []byte(c.body), costOfCall+5*len(c.body)); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", what, status, response)
		}
	}
	if status, response := m.plain("POST", "/v1/jobs", `{"task":"a","input":[`+list("[]")+`]}`); status != http.StatusOK {
		t.Errorf("the elements of an input were counted: %d %s", status, response)
	}
}
