package api

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/api/inbound"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

var _ = declare("SetWebhook", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, target: setWebhookTarget, queues: setWebhookQueues,
})

func (s *server) SetWebhook(ctx context.Context, req *apiv1.SetWebhookRequest) (*apiv1.SetWebhookResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetWebhook,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetWebhookRequest) (*apiv1.SetWebhookResponse, error) {
			c, made, err := s.setWebhookOf(q, s.callScope(ctx))
			if err != nil {
				return nil, err
			}
			want, err := s.admit(condition{q.GetCreateOnly(), q.GetExpectedRevision()}, "a webhook", c)
			if err != nil {
				return nil, err
			}
			c.CreateOnly = want.createOnly
			c.ExpectedRevision = want.revision
			created, index, err := eng.SetWebhook(ctx, c)
			return &apiv1.SetWebhookResponse{Created: created, Secret: made, Index: index}, err
		})
}

func setWebhookTarget(s *server, a *authz.Actor, msg proto.Message) *authz.Target {
	q := msg.(*apiv1.SetWebhookRequest)
	at := &authz.Target{Namespace: convert.NamespaceOrDefault(q.GetName().GetNamespace())}
	if source := q.GetSource(); source != nil {
		at.Queues = slices.Clip(s.pinQueues(a, at.Namespace, &source.Graph))
	}
	return at
}

// setWebhookQueues adds the queues of the source that is replaced, and of the new one's batch. A
// source that sends signals can reach any job.
func setWebhookQueues(e *affectedQueues, msg proto.Message) {
	q := msg.(*apiv1.SetWebhookRequest)
	e.addWebhook(q.GetName())
	e.addBatch(q.GetSource().GetOptions().GetBatch())
	if q.GetSource().GetSignal() != "" {
		e.addAny()
	}
}

// setWebhookOf converts a request. made is the secret that was generated for a new endpoint or a
// rotation.
func (s *server) setWebhookOf(q *apiv1.SetWebhookRequest, scope []string) (c *fsmpb.SetWebhook, made string, err error) {
	name, err := convert.ParseWebhookName(q.GetName())
	if err != nil {
		return nil, "", err
	}
	c = &fsmpb.SetWebhook{Name: name, Rotate: q.GetRotate()}
	scheme := webhook.Standard
	if p := q.GetSource(); p != nil {
		scheme = p.GetScheme()
		if err := inbound.CheckEventFilter(scheme, p.GetEvents()); err != nil {
			return nil, "", err
		}
		var options []byte
		if p.GetSignal() == "" || len(p.GetGraph()) > 0 {
			if err := s.graphs.check(p.GetGraph()); err != nil {
				return nil, "", err
			}
			if options, err = convert.ParseJobOptions(p.GetOptions(), nil); err != nil {
				return nil, "", err
			}
			options = convert.WithCallScope(options, scope)
		}
		c.Source = &fsmpb.WebhookSource{Scheme: scheme, ToleranceMs: p.GetToleranceMs(), MaxBytes: p.GetMaxBytes(),
			Events: p.GetEvents(),
			Graph:  p.GetGraph(), Options: options, RetainMs: p.GetRetainMs(), Signal: p.GetSignal(), About: p.GetAbout()}
		if scheme == fsm.SchemeGitHub && c.Source.MaxBytes == 0 {
			c.Source.MaxBytes = inbound.GitHubBodyBytes
		}
	}
	if p := q.GetEndpoint(); p != nil {
		if u, err := url.Parse(p.GetUrl()); err != nil || u.Hostname() == "" || u.User != nil {
			return nil, "", convert.Invalid("invalid URL %.200q: expected https://host/path", p.GetUrl())
		}
		for _, name := range p.GetWorkflows() {
			if strings.Contains(name, "*") {
				return nil, "", convert.Invalid("invalid workflow filter %.100q: list exact names, or none for all workflows", name)
			}
		}
		c.Endpoint = &fsmpb.WebhookEndpoint{
			Url: p.GetUrl(), Events: p.GetEvents(), Workflows: p.GetWorkflows(), Parallel: p.GetParallel(),
			TimeoutMs: p.GetTimeoutMs(),
		}
	}
	for _, text := range q.GetSecrets() {
		key, err := webhook.ParseSecret(scheme, text)
		if err != nil {
			return nil, "", convert.Invalid("%v", err)
		}
		c.Secrets = append(c.Secrets, key)
	}
	if c.Endpoint != nil && len(c.Secrets) == 0 && (c.Rotate || !s.hasEndpoint(name)) {
		key, text := webhook.NewSecret()
		c.Secrets, made = [][]byte{key}, text
	}
	return c, made, nil
}

func (s *server) hasEndpoint(name *fsmpb.WebhookName) bool {
	v := s.host.Machine().View()
	defer v.Close()
	_, _, err := v.Deliveries(name.GetNamespace(), name.GetEndpoint(), 0, 0, 1)
	return err == nil
}

var hookChanges = map[string]fsmpb.WebhookChange{
	"delete": fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE, "pause": fsmpb.WebhookChange_WEBHOOK_CHANGE_PAUSE,
	"resume": fsmpb.WebhookChange_WEBHOOK_CHANGE_RESUME, "test": fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST,
}

var _ = declare("ChangeWebhook", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: webhookQueues})

func (s *server) ChangeWebhook(
	ctx context.Context, req *apiv1.ChangeWebhookRequest,
) (*apiv1.ChangeWebhookResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ChangeWebhook,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ChangeWebhookRequest) (*apiv1.ChangeWebhookResponse, error) {
			name, err := convert.ParseWebhookName(q.GetName())
			if err != nil {
				return nil, err
			}
			change, ok := hookChanges[q.GetChange()]
			if !ok {
				return nil, convert.Invalid("invalid change %.32q: use delete, pause, resume or test", q.GetChange())
			}
			test, index, err := eng.ChangeWebhook(ctx, &fsmpb.ChangeWebhook{Name: name, Change: change})
			if err != nil {
				return nil, err
			}
			res := &apiv1.ChangeWebhookResponse{Index: index}
			if test != (fsm.DeliveryRef{}) {
				res.Delivery = fsm.DeliveryID(s.host.ClusterID(), test)
			}
			return res, nil
		})
}

// webhookQueues adds the queues of the stored source that a request names.
func webhookQueues(e *affectedQueues, msg proto.Message) {
	e.addWebhook(msg.(*apiv1.ChangeWebhookRequest).GetName())
}

var _ = declare("ListWebhooks", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListWebhooks(
	ctx context.Context, req *apiv1.ListWebhooksRequest,
) (*apiv1.ListWebhooksResponse, error) {
	stale := isStale(req.GetConsistency())
	res, err := serveRead(ctx, s, req, stale, apiv1connect.FanfoldClient.ListWebhooks, listWebhooks)
	if err == nil {
		hideEndpointURLs(authz.FromContext(ctx), res)
	}
	return res, err
}

func listWebhooks(v *fsm.View, q *apiv1.ListWebhooksRequest) (*apiv1.ListWebhooksResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if name := q.GetSource(); name != "" {
		source, err := v.Source(ns, name)
		if errors.Is(err, fsm.ErrNotFound) {
			return &apiv1.ListWebhooksResponse{Index: v.Index()}, nil
		}
		if err != nil {
			return nil, err
		}
		status := convert.WebhookSource(source)
		status.Source.Graph = source.Graph
		status.Source.Options = convert.StoredOptions(source.Options)
		return &apiv1.ListWebhooksResponse{Index: v.Index(), Sources: []*apiv1.WebhookSourceStatus{status}}, nil
	}
	sources, err := v.Sources(ns)
	if err != nil {
		return nil, err
	}
	endpoints, err := v.Endpoints(ns)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListWebhooksResponse{Index: v.Index()}
	for _, p := range sources {
		res.Sources = append(res.Sources, convert.WebhookSource(p))
	}
	for _, p := range endpoints {
		res.Endpoints = append(res.Endpoints, convert.WebhookEndpoint(p))
	}
	return res, nil
}

var _ = declare("ListDeliveries", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListDeliveries(
	ctx context.Context, req *apiv1.ListDeliveriesRequest,
) (*apiv1.ListDeliveriesResponse, error) {
	stale := isStale(req.GetConsistency())
	res, err := serveRead(ctx, s, req, stale, apiv1connect.FanfoldClient.ListDeliveries, listDeliveries)
	hideDeliveryURLs(res)
	return res, err
}

func listDeliveries(v *fsm.View, q *apiv1.ListDeliveriesRequest) (*apiv1.ListDeliveriesResponse, error) {
	ns, size, before, err := convert.ParsePage(q, func(token string) (uint64, error) { return strconv.ParseUint(token, 10, 64) })
	if err != nil {
		return nil, err
	}
	var state fsm.DeliveryState
	if q.GetState() != "" {
		var ok bool
		if state, ok = fsm.ParseDeliveryState(q.GetState()); !ok {
			return nil, convert.Invalid("invalid state %.32q: use PENDING, DELIVERED or FAILED", q.GetState())
		}
	}
	res := &apiv1.ListDeliveriesResponse{Index: v.Index()}
	if q.GetId() != "" {
		d, err := oneDelivery(v, ns, q)
		if err != nil {
			return nil, err
		}
		res.Deliveries = []*apiv1.Delivery{d}
		return res, nil
	}
	all, next, err := v.Deliveries(ns, q.GetEndpoint(), state, before, size)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound,
			fmt.Sprintf("no webhook endpoint %q in namespace %s: list endpoints with `fanfold webhook endpoint list`",
				q.GetEndpoint(), ns))
	}
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		res.Deliveries = append(res.Deliveries, convert.Delivery(v, q.GetEndpoint(), d))
	}
	if next > 0 {
		res.NextPageToken = strconv.FormatUint(next, 10)
	}
	return res, nil
}

// oneDelivery returns a delivery with its body. The delivery's ID identifies its endpoint.
func oneDelivery(v *fsm.View, ns string, q *apiv1.ListDeliveriesRequest) (*apiv1.Delivery, error) {
	ref, err := convert.ParseDeliveryID(q.GetId())
	if err != nil {
		return nil, err
	}
	endpoints, err := v.Endpoints(ns)
	if err != nil {
		return nil, err
	}
	for _, p := range endpoints {
		if p.ID != ref.Endpoint || (q.GetEndpoint() != "" && q.GetEndpoint() != p.Name) {
			continue
		}
		d, err := v.Delivery(ns, p.Name, ref)
		if errors.Is(err, fsm.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}
		out := convert.Delivery(v, p.Name, d)
		out.Body = d.Body
		return out, nil
	}
	return nil, convert.Refuse(fsm.CodeNotFound, "no such delivery: `fanfold webhook delivery list ENDPOINT` lists all "+
		"pending deliveries and the last 1000 finished ones")
}

var _ = declare("ReplayDelivery", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, queues: replayQueues,
})

// replayQueues treats one delivery like a single job. An endpoint has the events of all queues.
func replayQueues(e *affectedQueues, msg proto.Message) {
	if msg.(*apiv1.ReplayDeliveryRequest).GetId() == "" {
		e.addAny()
	}
}

func (s *server) ReplayDelivery(
	ctx context.Context, req *apiv1.ReplayDeliveryRequest,
) (*apiv1.ReplayDeliveryResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ReplayDelivery,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ReplayDeliveryRequest) (*apiv1.ReplayDeliveryResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if err := convert.CheckTimestamp("since_ms", q.GetSinceMs()); err != nil {
				return nil, err
			}
			c := &fsmpb.ReplayDelivery{Namespace: ns, Endpoint: q.GetEndpoint(), SinceMs: q.GetSinceMs()}
			if q.GetId() != "" {
				ref, err := convert.ParseDeliveryID(q.GetId())
				if err != nil {
					return nil, err
				}
				c.Delivery = ref.Proto()
			}
			n, index, err := eng.ReplayDelivery(ctx, c)
			return &apiv1.ReplayDeliveryResponse{Replayed: n, Index: index}, err
		})
}

var _ = declare("RetryDeliveriesNow", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, queues: allQueues,
})

func (s *server) RetryDeliveriesNow(
	ctx context.Context, req *apiv1.RetryDeliveriesNowRequest,
) (*apiv1.RetryDeliveriesNowResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RetryDeliveriesNow, s.retryDeliveriesNow)
}

func (s *server) retryDeliveriesNow(
	ctx context.Context, eng *engine.Engine, q *apiv1.RetryDeliveriesNowRequest,
) (*apiv1.RetryDeliveriesNowResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if err := convert.CheckName("endpoint", q.GetEndpoint()); err != nil {
		return nil, err
	}
	n, index, err := eng.RetryDeliveriesNow(ctx, ns, q.GetEndpoint())
	return &apiv1.RetryDeliveriesNowResponse{Deliveries: n, Index: index}, err
}
