package dashboard

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/fanfold/fanfold/cluster/secret"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func (d *dashboard) namespaces(ctx context.Context, _ url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListNamespaces, &apiv1.ListNamespacesRequest{Consistency: stale})
	if err != nil {
		return nil, err
	}
	return first(res.GetNamespaces()), nil
}

// setNamespace replaces all quotas of a namespace. The form is filled with the current ones, and an
// empty field means no limit.
func setNamespace(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	jobs, jobsErr := numberField(form, "jobs")
	megabytes, bytesErr := numberField(form, "megabytes")
	slots, slotsErr := numberField(form, "slots")
	rate, rateErr := numberField(form, "rate")
	if err := errors.Join(jobsErr, bytesErr, slotsErr, rateErr); err != nil {
		return "", err
	}
	bytes := min(megabytes, 1<<40) * 1_000_000
	quota := &apiv1.Quota{Jobs: &jobs, Bytes: &bytes, Slots: &slots, Rate: &apiv1.SubmitRate{N: rate, PeriodMs: 1000}}
	_, err := call(ctx, api.SetNamespace, &apiv1.SetNamespaceRequest{Name: strings.TrimSpace(form.Get("name")), Quota: quota})
	return "", err
}

type tokensView struct {
	Tokens lines[*apiv1.Token]
	Roles  []string
	Closed bool // the cluster requires credentials even without tokens
}

func (d *dashboard) tokens(ctx context.Context, _ url.Values, _ *pageState) (any, error) {
	ctx, call := connect.NewClientContext(context.WithValue(ctx, limitKey{}, math.MaxInt))
	res, err := d.client().ListTokens(ctx, &apiv1.ListTokensRequest{})
	if err != nil {
		return nil, err
	}
	return &tokensView{
		Tokens: first(res.GetTokens()),
		Roles:  []string{"read", "submit", "work", "operate", "backup", "join", "metrics", "admin"},
		Closed: call.ResponseHeader().Get(secret.ClosedHeader) != "",
	}, nil
}

// createToken responds with the secret instead of a redirect. The secret is not stored, and in a
// URL it would enter the browser's history.
func (d *dashboard) createToken(w http.ResponseWriter, r *http.Request) {
	form := r.PostForm
	secret, sum := wire.NewSecret()
	q := &apiv1.CreateTokenRequest{
		Name: strings.TrimSpace(form.Get("name")), Role: form.Get("role"), Sha256: sum,
		Namespaces: listField(form, "namespaces"), Queues: listField(form, "queues"),
	}
	lives, err := durationField(form, "lives")
	if err == nil {
		if lives > 0 {
			q.ExpiresMs = time.Now().UnixMilli() + lives
		}
		_, err = call(r.Context(), d.api.CreateToken, q)
	}
	if err != nil {
		d.refuse(w, r, http.StatusConflict, errorText(err))
		return
	}
	d.showSecret(w, r, "token", "Token "+q.GetName(), secret)
}

// showSecret shows a new secret. kind selects the page's text.
func (d *dashboard) showSecret(w http.ResponseWriter, r *http.Request, kind, of, secret string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	d.render(w, "secret", &frame{Name: kind, Title: of, Back: d.back(r.PostForm.Get("back")), View: secret})
}

// listField parses a list of names separated by commas or spaces.
func listField(form url.Values, field string) []string {
	return strings.FieldsFunc(form.Get(field), func(r rune) bool { return r == ',' || r == ' ' })
}

type auditView struct {
	Deeds           []*apiv1.Deed
	Next            string
	Who, Call, Text string
}

// audit shows the audit log, of all namespaces unless the query names one.
func (d *dashboard) audit(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	v := &auditView{Who: q.Get("who"), Call: q.Get("call"), Text: q.Get("text")}
	res, err := call(ctx, d.api.ListAudit, &apiv1.ListAuditRequest{Namespace: q.Get("namespace"), Who: v.Who, Call: v.Call, Text: v.Text,
		PageSize: maxRows, PageToken: q.Get("after"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v.Deeds, v.Next = res.GetDeeds(), res.GetNextPageToken()
	return v, nil
}
