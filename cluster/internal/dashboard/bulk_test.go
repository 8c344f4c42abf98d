package dashboard

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// PreviewBulk has two pages.
func (n *node) PreviewBulk(_ context.Context, r *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	page := &apiv1.PreviewBulkResponse{
		Workflows: []*apiv1.BulkCount{{Jobs: 3}}, Rejected: 1, LastRejection: evil, Cutoff: r.GetOperation().GetCutoff(),
	}
	if len(r.GetJobs()) > 0 {
		page.Rejected = 0
	}
	page.Effects = new(apiv1.BulkEffects)
	if r.GetPageToken() == "" && len(r.GetJobs()) == 0 {
		page.Cutoff = 77
		page.NextPageToken = id
	}
	return answer(page)
}

func (n *node) StartBulk(_ context.Context, r *apiv1.StartBulkRequest) (*apiv1.StartBulkResponse, error) {
	op := r.GetOperation()
	action := strings.TrimSpace(op.GetAction() + " " + op.GetFrom())
	n.done = append(n.done, action+": "+bulk.Describe(op.GetFilter()),
		fmt.Sprintf("%d jobs until %d", r.GetExpected(), op.GetCutoff()))
	return answer(&apiv1.StartBulkResponse{})
}

func (n *node) ListBulks(context.Context, *apiv1.ListBulksRequest) (*apiv1.ListBulksResponse, error) {
	return answer(&apiv1.ListBulksResponse{Bulks: []*apiv1.BulkStatus{{
		Id: id, State: "RUNNING", Filter: evil, Waiting: evil, LastRejection: evil,
		Request: &apiv1.StartBulkRequest{Reason: evil, Operation: &apiv1.BulkOperation{Action: "REWIND", From: evil}},
	}}})
}

var formField = regexp.MustCompile(`name="([a-z]+)" value="([^"]*)"`)

// A bulk action affects the jobs that were counted, and none submitted later.
func TestBulk_HitsWhatItHasNamed(t *testing.T) {
	n, at := serve(t)
	for query, want := range map[string]string{
		"do=retry&state=FAILURE&error=401":   `RETRY: state "FAILURE", error "401"`,
		"do=delete&text=customer%3D42":       `DELETE: attribute "customer=42"`,
		"do=delete&text=%22customer%3D42%22": `DELETE: text "customer=42"`,
		"do=cancel&delayed=1":                `CANCEL: delayed`,
		"do=rewind&workflow=w&from=ship":     `REWIND ship: workflow "w"`,
		"do=now&fingerprint=ff&queue=mail":   `RETRY_NOW: queue "mail", error group "ff"`,
	} {
		n.done = nil
		_, body := get(t, at+"bulk?"+query)
		_, confirmation, _ := strings.Cut(body, "6 jobs will be")
		confirmation, _, _ = strings.Cut(confirmation, "</form>")
		form := url.Values{}
		for _, field := range formField.FindAllStringSubmatch(confirmation, -1) {
			form.Set(field[1], html.UnescapeString(field[2]))
		}
		form.Del("token")
		_, to, _ := submit(t, at, "bulk?"+query, form)
		if diff := cmp.Diff([]string{want, "6 jobs until 77"}, n.done); diff != "" || to != "bulks" {
			t.Errorf("%s leads to %q (-want +got):\n%s", query, to, diff)
		}
	}
	for _, query := range []string{"do=delete&state=RUNNING", "do=delete"} {
		if status, _ := get(t, at+"bulk?"+query); status != http.StatusNotFound {
			t.Errorf("%s is offered: %d", query, status)
		}
	}
}

func TestRetries_LinkToTheirGroupAndMessages(t *testing.T) {
	_, at := serve(t)
	_, body := get(t, at+"errors?queue=mail")
	for _, want := range []string{
		"bulk?do=now&fingerprint=ff&queue=mail", "jobs?error=status+410&fingerprint=ff&queue=mail&state=RETRY",
	} {
		if !strings.Contains(html.UnescapeString(body), `href="`+want+`"`) {
			t.Errorf("no link to %s in\n%s", want, body)
		}
	}
}
