package dashboard

import (
	"context"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// typedNode announces an input type for every name.
type typedNode struct{ *repairNode }

func (*typedNode) GetWorkflow(context.Context, *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
	return answer(&apiv1.GetWorkflowResponse{Workflow: &apiv1.Workflow{Example: `{"Cents":0}`}})
}

func TestForms_RejectAnUnknownMemberUnlessForced(t *testing.T) {
	for _, do := range []string{"task.run", "job.retry"} {
		n := &typedNode{&repairNode{&node{leader: "n1"}}}
		s := httptest.NewServer(New(n))
		t.Cleanup(s.Close)
		at, page := s.URL+Path, "job?id="+id
		typed := url.Values{
			"do": {do}, "name": {id}, "input": {`{"Cent":500}`}, "original": {"x"}, "previewed": {""},
			"no_effect": {"ship"},
		}
		status, _, body := submit(t, at, page, typed)
		if status != http.StatusConflict || len(n.done) > 0 || !strings.Contains(body, `name="force"`) {
			t.Fatalf("%s: got status %d and the calls %q:\n%s", do, status, n.done, body)
		}
		if want := `did you mean "Cents"`; !strings.Contains(html.UnescapeString(body), want) {
			t.Errorf("%s: the page lacks %s:\n%s", do, want, body)
		}
		form := formOf(body)
		form.Set("force", "1")
		typed.Del("previewed")
		maps.Copy(form, typed)
		if _, _, body = submit(t, at, page, form); len(n.done) == 0 {
			t.Errorf("%s: forcing it has done nothing:\n%s", do, body)
		}
	}
}
