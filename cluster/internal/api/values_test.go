package api

import (
	"bytes"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/dashboard"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// bigValue uploads a JSON string of about size bytes.
func bigValue(t *testing.T, w *serverWorld, size int) bigDoc {
	t.Helper()
	doc := append(append([]byte{'"'}, bytes.Repeat([]byte("0123456789abcdef"), size/16)...), '"')
	id := bytes.Repeat([]byte{7}, convert.BlobIDBytes)
	var sums []byte
	for i := 0; i*convert.InlineMax < len(doc); i++ {
		chunk := doc[i*convert.InlineMax : min(len(doc), (i+1)*convert.InlineMax)]
		sum := sha256.Sum256(chunk)
		sums = append(sums, sum[:]...)
		if _, err := w.other.PutChunk(t.Context(), &apiv1.PutChunkRequest{Blob: id, Index: uint32(i), Data: chunk}); err != nil {
			t.Fatal(err)
		}
	}
	all := sha256.Sum256(sums)
	return bigDoc{doc, &apiv1.Value{Blob: &apiv1.Blob{Id: id, Size: uint64(len(doc)), Sha256: all[:]}}}
}

func readValue(t *testing.T, client apiv1connect.FanfoldClient, req *apiv1.ReadValueRequest) []byte {
	t.Helper()
	s, err := client.ReadValue(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var doc []byte
	for s.Receive() {
		if n := len(s.Msg().GetData()); n == 0 || n > convert.InlineMax {
			t.Fatalf("a frame of %d bytes", n)
		}
		doc = append(doc, s.Msg().GetData()...)
	}
	if s.Err() != nil {
		t.Fatal(s.Err())
	}
	return doc
}

func TestReadValue_ALargeInputReachesTheWorkerAsAStream(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	big := bigValue(t, w, convert.InlineMax+100)
	res, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{
		Jobs: []*apiv1.Job{{Graph: testGraph(t, "a"), Input: big.value}},
	})
	if err != nil || res.GetResults()[0].GetError() != nil {
		t.Fatalf("%v, %v", res, err)
	}
	id := res.GetResults()[0].GetId()
	a := worker.assignment()
	if !a.GetLarge() || len(a.GetInput()) != 0 {
		t.Fatalf("%v", a)
	}
	for _, q := range []*apiv1.ReadValueRequest{
		{Id: id, What: &apiv1.ReadValueRequest_Task{Task: a.GetTask()}},
		{Id: id, What: &apiv1.ReadValueRequest_Input{Input: true}},
	} {
		if doc := readValue(t, w.client, q); !bytes.Equal(doc, big.doc) {
			t.Fatalf("%d bytes, want %d", len(doc), len(big.doc))
		}
	}
}

// hungUp is the response to a client that has closed its connection.
type hungUp struct{ http.ResponseWriter }

func (hungUp) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestDownload_ThatIsAbandonedIsNoInternalError(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, "1")
	a := worker.assignment()
	result := &apiv1.Report_Result{Result: bigValue(t, w, convert.InlineMax+100).value}
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(), Outcome: result}}})
	var logs strings.Builder
	handler := New(w.leader, Config{Logger: slog.New(slog.NewTextHandler(&logs, nil))})
	defer func() {
		if ended := recover(); ended != http.ErrAbortHandler {
			t.Errorf("the request ended with %v, want an aborted response", ended)
		}
		if strings.Contains(logs.String(), "internal error") {
			t.Errorf("the node logged: %s", &logs)
		}
	}()
	request := httptest.NewRequest("GET", "http://localhost/v1/jobs/"+id+"/result?waitMs=30000", nil)
	handler.ServeHTTP(hungUp{httptest.NewRecorder()}, request)
}

// The dashboard stops reading once it has enough to display.
func TestDashboard_ALargeResultIsNoInternalError(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, "1")
	a := worker.assignment()
	result := &apiv1.Report_Result{Result: bigValue(t, w, 4*convert.InlineMax).value}
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(), Outcome: result}}})
	var logs strings.Builder
	logger := slog.New(slog.NewTextHandler(&logs, nil))
	handler := New(w.leader, Config{Logger: logger, Pages: dashboard.New, PagesPath: dashboard.Path})
	for _, path := range []string{"/v1/jobs/" + id + "/result?waitMs=30000", "/ui/job?id=" + id} {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequest("GET", "http://localhost"+path, nil))
		if response.Code != http.StatusOK {
			t.Fatalf("%s has the status %d", path, response.Code)
		}
	}
	if strings.Contains(logs.String(), "internal error") {
		t.Errorf("the node logged: %s", &logs)
	}
}

// The graph that is read from a job can be used to submit another.
func TestReadValue_TheGraphOfAJobIsThatOfTheNext(t *testing.T) {
	w := newServerWorld(t)
	graph := testGraph(t, "a")
	for range 2 {
		res, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{
			Jobs: []*apiv1.Job{{Graph: graph, Input: &apiv1.Value{Inline: []byte("1")}}},
		})
		if err != nil || res.GetResults()[0].GetError() != nil {
			t.Fatalf("%v, %v", res, err)
		}
		again := readValue(t, w.client, &apiv1.ReadValueRequest{
			Id: res.GetResults()[0].GetId(), What: &apiv1.ReadValueRequest_Graph{Graph: true},
		})
		if !bytes.Equal(again, graph) {
			t.Errorf("%s, want %s", again, graph)
		}
	}
}

func TestReadValue_AMissingValueIsAnError(t *testing.T) {
	w := newServerWorld(t)
	id := w.submit(w.client, `1`)
	for name, c := range map[string]struct {
		q    *apiv1.ReadValueRequest
		code string
	}{
		"result of a running job": {&apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}}, "NOT_ENDED"},
		"step that runs":          {&apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: "only"}}, "NOT_ENDED"},
		"unknown step":            {&apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: "other"}}, "NOT_FOUND"},
		"nothing asked":           {&apiv1.ReadValueRequest{Id: id}, "INVALID"},
		"no id":                   {&apiv1.ReadValueRequest{}, "INVALID"},
	} {
		t.Run(name, func(t *testing.T) {
			wantCode(t, receiveAll(w.client.ReadValue(t.Context(), c.q)), c.code)
		})
	}
}

func TestPutChunk_InvalidChunksAreRejected(t *testing.T) {
	w := newServerWorld(t)
	id := make([]byte, convert.BlobIDBytes)
	for code, q := range map[string]*apiv1.PutChunkRequest{
		"INVALID":   {Blob: id[:3], Data: []byte("x")},
		"TOO_LARGE": {Blob: id, Data: make([]byte, convert.InlineMax+1)},
	} {
		_, err := w.client.PutChunk(t.Context(), q)
		wantCode(t, err, code)
	}
	_, err := w.client.PutChunk(t.Context(), &apiv1.PutChunkRequest{Blob: id, Index: 1, Data: []byte("out of order")})
	wantCode(t, err, "INVALID")
}
