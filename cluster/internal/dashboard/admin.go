package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"math"
	"net/url"
	"time"

	"connectrpc.com/connect"
	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/secret"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func (d *dashboard) namespaces(ctx context.Context, _ url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListNamespaces, &apiv1.ListNamespacesRequest{Consistency: stale})
	return first(res.GetNamespaces()), err
}

// setNamespace creates or changes the quotas of a namespace.
func setNamespace(ctx context.Context, f *form) (saver, error) {
	q := &apiv1.SetNamespaceRequest{Name: f.name}
	var old *apiv1.Namespace
	if f.name == "" {
		bind(f, "name", "Namespace", &q.Name, line("")).Required = true
	} else {
		res, err := call(ctx, f.api.GetNamespace, &apiv1.GetNamespaceRequest{Name: f.name})
		if err != nil && connect.CodeOf(err) != connect.CodeNotFound {
			return nil, err
		}
		old = res.GetNamespace()
		q.ExpectedRevision = f.edits(old.GetRevision())
	}
	q.CreateOnly = old.GetRevision() == ""
	was := old.GetQuota()
	q.Quota = &apiv1.Quota{Jobs: new(was.GetJobs()), Bytes: new(was.GetBytes()), Slots: new(was.GetSlots())}
	bind(f, "jobs", "Maximum unfinished jobs", q.Quota.Jobs, number[uint64]("no limit"))
	bind(f, "bytes", "Maximum size of inputs and results, such as 10GB", q.Quota.Bytes, byteSize)
	bind(f, "slots", "Maximum running tasks", q.Quota.Slots, number[uint64]("no limit"))
	rate := cmp.Or(was.GetRate(), &apiv1.SubmitRate{PeriodMs: 1000})
	count := bind(f, "rate", "Maximum submissions per period", &rate.N, number[uint64]("no limit"))
	period := bind(f, "period", "Period", &rate.PeriodMs, duration(""))
	count.Required = period.isChanged && rate.PeriodMs != 0
	if count.isChanged || period.isChanged { // setting a rate resets its limiter
		q.Quota.Rate = rate
	}
	return saving(f.api.SetNamespace, q), nil
}

type tokensView struct {
	Tokens lines[*apiv1.Token]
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
		Closed: call.ResponseHeader().Get(secret.ClosedHeader) != "",
	}, nil
}

// createToken shows the secret before the token exists. The response to the confirmation may never be
// seen, and after the first token every page needs that secret.
func createToken(ctx context.Context, f *form) (saver, error) {
	q := &apiv1.CreateTokenRequest{Role: "read"}
	if v, err := f.tokens(ctx, nil, nil); err != nil {
		return nil, err
	} else if known := v.(*tokensView); len(known.Tokens.Rows) == 0 && !known.Closed {
		res, err := call(ctx, f.api.ListNamespaces, &apiv1.ListNamespacesRequest{})
		if err != nil {
			return nil, err
		}
		var workers uint64
		for _, n := range res.GetNamespaces() {
			workers += n.GetWorkers()
		}
		f.Warnings = []string{"The first token turns on authentication. It cuts off " +
			humanize.Plural(workers, "connected worker") + " and every application, until each has a token."}
	}
	var livesMS int64
	bind(f, "name", "Name", &q.Name, line("")).Required = true
	bind(f, "role", "Role", &q.Role, oneOf("read", "submit", "work", "operate", "backup", "join", "metrics", "admin"))
	bind(f, "namespaces", "Namespaces (comma-separated)", &q.Namespaces, names)
	bind(f, "queues", "Queues (comma-separated)", &q.Queues, names)
	if bind(f, "lives", "Expires in", &livesMS, duration("never")); livesMS > 0 {
		since, _ := parseTime(f.once("since", time.Now().Format(time.RFC3339Nano))) // the same for a second click
		q.ExpiresMs = since + livesMS
	}
	secret, _ := wire.NewSecret()
	f.Secret = f.once("generated", secret)
	sum := sha256.Sum256([]byte(f.Secret))
	q.Sha256 = sum[:]
	return saving(f.api.CreateToken, q), nil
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
	v.Deeds, v.Next = res.GetDeeds(), res.GetNextPageToken()
	return v, err
}
