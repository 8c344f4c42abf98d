package api

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// asking submits a job that waits for the signal "go", and returns the path of an approval link for
// the user ann.
func (w *serverWorld) asking(asks string) (job, path string) {
	w.t.Helper()
	b := dag.NewBuilder("trip")
	b.Output(b.Signal("wait", dag.Step{Task: "go", Input: dag.Input()}))
	g, err := b.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	job = ulid.Make().String()
	if _, err := clientAs(w.leader.url, "root").SubmitJobs(w.t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{
		{Id: job, Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte(`1`)}}}}); err != nil {
		w.t.Fatal(err)
	}
	path, sum := wire.NewAnswer(job)
	_, err = clientAs(w.follower.url, "root").CreateLink(w.t.Context(),
		&apiv1.CreateLinkRequest{Name: "go", Id: job, Sha256: sum, Person: "ann", Asks: asks,
			Answers: []*apiv1.Answer{{Label: "Yes", Value: []byte(`true`)}, {Label: "No", Value: []byte(`false`)}}})
	if err != nil {
		w.t.Fatal(err)
	}
	return job, path
}

func (w *serverWorld) page(method, address, answer string) (status int, page string) {
	w.t.Helper()
	req, err := http.NewRequestWithContext(w.t.Context(), method, address, strings.NewReader(url.Values{"answer": {answer}}.Encode()))
	if err != nil {
		w.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	if p := res.Header.Values("Content-Security-Policy"); len(p) != 1 || !strings.HasPrefix(p[0], "default-src 'none'; style-src 'sha256-") {
		w.t.Errorf("the policy is %q", p)
	}
	doc, err := io.ReadAll(res.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	return res.StatusCode, string(doc)
}

// result is what a job returns.
func (w *serverWorld) result(job string) string {
	w.t.Helper()
	got, err := clientAs(w.leader.url, "root").ReadValue(w.t.Context(), &apiv1.ReadValueRequest{
		Id: job, What: &apiv1.ReadValueRequest_Result{Result: true},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	defer got.Close()
	if !got.Receive() {
		w.t.Fatal(got.Err())
	}
	return string(got.Msg().GetData())
}

// An approval link works on the leader and on a follower, with and without tokens.
func TestAnswer_ByALink(t *testing.T) {
	w := newServerWorld(t)
	for _, address := range []string{w.follower.url, w.leader.url, "", w.follower.url, w.leader.url} {
		if address == "" {
			w.tokens("root", fsm.RoleAdmin, nil, nil)
			continue
		}
		job, path := w.asking("Is <b>this</b> right?\nReally?")
		address += path
		for range 2 { // a mail scanner has opened the link first
			status, page := w.page(http.MethodGet, address, "")
			for _, want := range []string{"A question for ann", "Is &lt;b&gt;this&lt;/b&gt; right?\nReally?",
				"<bdi>trip</bdi>", `value="2"><bdi>No</bdi>`} {
				if status != http.StatusOK || !strings.Contains(page, want) {
					t.Errorf("%d: there is no %q in\n%s", status, want, page)
				}
			}
		}
		for _, wrong := range []string{"3", "x", ""} {
			if status, page := w.page(http.MethodPost, address, wrong); status != http.StatusBadRequest {
				t.Errorf("%d: the answer %q gives\n%s", status, wrong, page)
			}
		}
		if status, page := w.page(http.MethodPost, address, "2"); status != http.StatusOK ||
			!strings.Contains(page, "Thank you") || !strings.Contains(page, "<strong><bdi>No</bdi>") {
			t.Errorf("%d: after the answer\n%s", status, page)
		}
		if status, page := w.page(http.MethodPost, address, "1"); status != http.StatusNotFound || strings.Contains(page, "<button") {
			t.Errorf("%d: after the end of the job\n%s", status, page)
		}
		if got := w.result(job); !strings.HasPrefix(got, `{"value":false,"by":"ann"`) {
			t.Errorf("the job returns %s", got)
		}
	}
}

func TestAnswer_WhereThereIsNothingToAnswer(t *testing.T) {
	w := newServerWorld(t)
	_, path := w.asking("")
	for _, wrong := range []string{path + "x", path[:len(path)-27], "/answer/x", "/answer/" + ulid.Make().String() + ".x"} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			if status, page := w.page(method, w.follower.url+wrong, "1"); status != http.StatusNotFound || strings.Contains(page, "ann") {
				t.Errorf("%s %s: %d %s", method, wrong, status, page)
			}
		}
	}
	if status, _ := w.page(http.MethodDelete, w.leader.url+path, ""); status != http.StatusMethodNotAllowed {
		t.Errorf("DELETE: %d", status)
	}
}
