package dashboard

import (
	"context"
	"errors"
	"html"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// repairNode has a chain whose step "ship" has timed out.
type repairNode struct{ *node }

func (n *repairNode) PreviewRerun(
	_ context.Context, r *apiv1.PreviewRerunRequest,
) (*apiv1.PreviewRerunResponse, error) {
	if r.GetRetryInput() != nil && len(r.GetRetryNoEffect()) == 0 {
		refusal := errors.New("ship may have had an effect. If not, run `fanfold job retry`")
		return nil, connect.NewError(connect.CodeFailedPrecondition, refusal)
	}
	return answer(&apiv1.PreviewRerunResponse{Repair: &apiv1.RepairHint{
		Job: id, Step: "ship", Input: []byte(`"00000"`),
		Unknown: []*apiv1.UnknownOutcome{{Step: "ship", Key: evil}, {Step: "loop", Reason: "check the order"}},
	}})
}

func (n *repairNode) RetryJobWithInput(
	_ context.Context, r *apiv1.RetryJobWithInputRequest,
) (*apiv1.RetryJobResponse, error) {
	n.done = append(n.done, r.GetStep(), string(r.GetInput().GetInline()))
	n.done = append(n.done, r.GetNoEffect()...)
	return answer(&apiv1.RetryJobResponse{})
}

func TestRetry_CorrectsTheFailedStepAfterALookup(t *testing.T) {
	n := &repairNode{&node{leader: "n1"}}
	s := httptest.NewServer(New(n))
	t.Cleanup(s.Close)
	at, page := s.URL+Path, "retry?id="+id
	_, body := get(t, at+page)
	for _, want := range []string{`"00000"</textarea>`, "under the key <code>" + evil, "check the order.</label>"} {
		if !strings.Contains(html.UnescapeString(body), want) || strings.Contains(body, "<script>") {
			t.Errorf("the page lacks %q as text:\n%s", want, body)
		}
	}
	form := formOf(body)
	form.Set("input", `"10115"`)
	_, _, body = submit(t, at, page, form)
	if !strings.Contains(body, "ship may have had an effect") || strings.Contains(body, "fanfold job") {
		t.Errorf("without the lookup, want the reason and no command, and got:\n%s", body)
	}
	if got := strings.Count(body, `class="primary"`); got != 1 {
		t.Errorf("got %d primary buttons, want 1", got)
	}
	form.Set("no_effect", "ship")
	submit(t, at, page, form)
	if want := []string{"ship", `"10115"`, "ship"}; !slices.Equal(n.done, want) {
		t.Errorf("the form has sent %q, want %q", n.done, want)
	}
}
