package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (w *serverWorld) audit(q *apiv1.ListAuditRequest) (all []string) {
	w.t.Helper()
	return w.deeds(q, "127.0.0.1:")
}

func (w *serverWorld) deeds(q *apiv1.ListAuditRequest, from string) (all []string) {
	w.t.Helper()
	res, err := clientAs(w.leader.url, "root").ListAudit(w.t.Context(), q)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, d := range res.GetDeeds() {
		if !strings.HasPrefix(d.GetFrom(), from) || d.GetAtMs() == 0 {
			w.t.Errorf("%v: from where, and when?", d)
		}
		all = append(all, strings.TrimSpace(d.GetWho()+" "+d.GetNamespace()+" "+d.GetCall()+" "+d.GetWhat()))
	}
	return all
}

// The audit log records changes made through any node. It omits secrets, rejected calls and the
// routine calls of applications.
func TestAudit_HasWhatPeopleChange(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("ops", fsm.RoleOperate, []string{"eu"}, nil)
	ops := clientAs(w.follower.url, "ops")
	id := w.submitAs("root", "eu")
	do := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	do(ops.SetQueue(t.Context(), &apiv1.SetQueueRequest{
		Name: &apiv1.QueueName{Namespace: "eu", Queue: "mail"}, Settings: &apiv1.QueueSettings{Budget: &apiv1.Budget{Jobs: 7}},
	}))
	do(ops.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: id, Namespace: "eu", Reason: "not now"}))
	do(ops.SetWebhook(t.Context(), &apiv1.SetWebhookRequest{Name: &apiv1.WebhookName{
		Namespace: "eu", Kind: &apiv1.WebhookName_Endpoint{Endpoint: "crm"},
	},
		Endpoint: &apiv1.WebhookEndpoint{Url: "https://crm.example/?password=hidden"}}))
	if _, err := ops.PauseQueue(t.Context(),
		&apiv1.PauseQueueRequest{Name: &apiv1.QueueName{Namespace: "eu", Queue: "nothing"}}); err == nil {
		t.Error("a queue that there is not was paused")
	}
	do(clientAs(w.follower.url, "root").RemoveNode(t.Context(), &apiv1.RemoveNodeRequest{Id: "n3"}))

	got := strings.Join(w.audit(&apiv1.ListAuditRequest{}), "\n")
	want := `root  RemoveNode id=n3
ops eu SetWebhook endpoint=crm
ops eu CancelJob id=` + id + ` reason="not now"
ops eu SetQueue queue=mail jobs=7
root  CreateToken name=ops role=operate namespaces=eu
CreateToken name=root role=admin
FinishUpgrade`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := w.audit(&apiv1.ListAuditRequest{Who: "ops", Text: "mail", Namespace: "eu"}); len(got) != 1 {
		t.Errorf("filtered: %v", got)
	}
	for _, q := range []*apiv1.ListAuditRequest{{}, {Namespace: "us"}} {
		if _, err := ops.ListAudit(t.Context(), q); connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Errorf("who is bounded to eu lists %v: %v", q, err)
		}
	}
	do(ops.ListAudit(t.Context(), &apiv1.ListAuditRequest{Namespace: "eu"}))
}

// A dashboard action is audited as the call that it makes, even in a cluster without tokens.
// Config.NoAudit turns that off.
func TestAudit_PagesAndStrangers(t *testing.T) {
	w := newServerWorld(t)
	if _, err := w.client.FinishUpgrade(t.Context(), &apiv1.FinishUpgradeRequest{}); err != nil {
		t.Fatal(err)
	}
	button := func(api apiv1connect.FanfoldHandler) http.Handler {
		return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if _, err := api.SetBudget(r.Context(), &apiv1.SetBudgetRequest{Budget: &apiv1.Budget{Jobs: 9}}); err != nil {
				t.Error(err)
			}
		})
	}
	for _, off := range []bool{false, true} {
		r := httptest.NewRequest(http.MethodPost, "/ui/do", nil)
		r.RemoteAddr = "127.0.0.1:9"
		New(w.leader, Config{PagesPath: "/ui/", Pages: button, NoAudit: off}).ServeHTTP(httptest.NewRecorder(), r)
	}
	if got := strings.Join(w.audit(&apiv1.ListAuditRequest{Call: "SetBudget"}), "; "); got != "SetBudget jobs=9" {
		t.Errorf("noted: %s", got)
	}
}

func TestAudit_ValuesAreTruncatedAndQuoted(t *testing.T) {
	for reason, want := range map[string]string{
		strings.Repeat("a b ", 1000): `reason="` + strings.Repeat("a b ", 50) + `"`,
		strings.Repeat("é", 1000):    "reason=" + strings.Repeat("é", 200),
		"a\u202eb":                   `reason="a\u202eb"`,
	} {
		if got := describeRequest((&apiv1.CancelJobRequest{Reason: reason}).ProtoReflect()); got != want {
			t.Errorf("%.300s, want %s", got, want)
		}
	}
}

func TestDescribeRequest_NamesWhatWasSet(t *testing.T) {
	settings := &apiv1.QueueSettings{Weights: map[string]uint32{"b": 2, "a": 5}, Failure: &apiv1.Retention{}}
	if got, want := describeRequest(settings.ProtoReflect()), "weights=a:5,b:2 failure=()"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	schedule := &apiv1.Schedule{Graph: []byte(`{"name":"mail.send"}`)}
	if got, want := describeRequest(schedule.ProtoReflect()), "runs=mail.send"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
