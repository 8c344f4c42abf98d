package fsmtest

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
)

func sourceName(ns, name string) *fsmpb.WebhookName {
	return &fsmpb.WebhookName{Namespace: ns, Kind: &fsmpb.WebhookName_Source{Source: name}}
}

// EndpointName returns the name of an outgoing webhook endpoint.
func EndpointName(ns, name string) *fsmpb.WebhookName {
	return &fsmpb.WebhookName{Namespace: ns, Kind: &fsmpb.WebhookName_Endpoint{Endpoint: name}}
}

// ChangeHook returns the command that applies change to a webhook source or endpoint.
func ChangeHook(name *fsmpb.WebhookName, change fsmpb.WebhookChange) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ChangeWebhook{ChangeWebhook: &fsmpb.ChangeWebhook{Name: name, Change: change}}}
}

// SecretOf derives a 32-byte secret from a word.
func SecretOf(word string) []byte {
	s := sha256.Sum256([]byte(word))
	return s[:]
}

// SetSource returns the command that sets a webhook source, whose messages start jobs of g.
func SetSource(name string, g *dag.Graph, secrets ...string) *fsmpb.Command {
	c := &fsmpb.SetWebhook{
		Name:   sourceName("default", name),
		Source: &fsmpb.WebhookSource{Scheme: webhooks.SchemeStandard, Graph: dag.Encode(g)},
	}
	for _, s := range secrets {
		c.Secrets = append(c.Secrets, SecretOf(s))
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SetWebhook{SetWebhook: c}}
}

// SetEndpoint returns the command that sets an endpoint for the given events.
func SetEndpoint(name string, events ...string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetWebhook{SetWebhook: &fsmpb.SetWebhook{
		Name: EndpointName("default", name), Secrets: [][]byte{SecretOf(name)},
		Endpoint: &fsmpb.WebhookEndpoint{Url: "https://example.com/" + name, Events: events},
	}}}
}

// Receive returns the command for an incoming message with a delivery ID, which starts the named
// job.
func Receive(source, id, job string) *fsmpb.Command {
	j := JobID(job)
	return &fsmpb.Command{Kind: &fsmpb.Command_ReceiveWebhook{ReceiveWebhook: &fsmpb.ReceiveWebhook{
		Namespace: "default", Source: source, Delivery: id, Job: j[:], Input: Inline(`{"payload":1}`),
	}}}
}

// ReportOf returns the report that the next attempt of d got an HTTP status. The argument after is
// the response's Retry-After in milliseconds.
func ReportOf(d *webhooks.DeliveryView, status uint32, after int64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ReportDelivery{ReportDelivery: &fsmpb.ReportDelivery{
		Delivery: d.Ref.Proto(), Attempt: d.Attempts + 1, Status: status, RetryAfterMs: after,
	}}}
}

// Deliveries returns up to 5,000 deliveries of an endpoint, oldest first.
func (h *Harness) Deliveries(endpoint string) []*webhooks.DeliveryView {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	all, _, err := v.Deliveries("default", endpoint, 0, 0, 5000)
	if err != nil {
		h.T.Fatal(err)
	}
	slices.Reverse(all)
	return all
}

// Endpoint reads an endpoint.
func (h *Harness) Endpoint(name string) *webhooks.EndpointView {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	all, err := v.Endpoints("default")
	if err != nil {
		h.T.Fatal(err)
	}
	for _, p := range all {
		if p.Name == name {
			return p
		}
	}
	h.T.Fatalf("there is no endpoint %s", name)
	return nil
}

// Webhook changes sources and endpoints, receives messages and reports deliveries.
func (s *Script) Webhook(t *rapid.T) {
	name := rapid.SampledFrom([]string{"h1", "h2"}).Draw(t, "name")
	s.N++
	switch rapid.IntRange(0, 9).Draw(t, "hook") {
	case 0:
		s.Apply(SetSource(name, rapid.SampledFrom(Graphs(s.H.T)).Draw(t, "graph"), "x"))
	case 1:
		s.Apply(SetEndpoint(name, rapid.SliceOfNDistinct(rapid.SampledFrom(webhooks.Events), 0, 3, rapid.ID).Draw(t, "events")...))
	case 2:
		kind := rapid.SampledFrom([]*fsmpb.WebhookName{sourceName("default", name), EndpointName("default", name)}).Draw(t, "kind")
		s.Apply(ChangeHook(kind, fsmpb.WebhookChange(rapid.IntRange(1, 4).Draw(t, "change"))))
	case 3, 4:
		job := fmt.Sprint("hook", s.N)
		s.names[JobID(job)] = job
		id := strconv.Itoa(rapid.IntRange(1, 9).Draw(t, "id"))
		if a := s.Apply(Receive(name, id, job)).Answers[0]; a.Refusal == nil && !a.Existing {
			s.jobs = append(s.jobs, a.Job)
		}
	case 5:
		s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{
			ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: name},
		}})
	case 6:
		s.H.Now += 300_000
		s.Apply()
	default:
		v := s.H.M.View()
		all, _, err := v.Deliveries("default", name, 0, 0, 5)
		v.Close()
		if err != nil || len(all) == 0 {
			t.Skip()
		}
		d := rapid.SampledFrom(all).Draw(t, "delivery")
		c := ReportOf(d, rapid.SampledFrom([]uint32{200, 204, 500, 0, 429, 410}).Draw(t, "status"), 0)
		if rapid.Bool().Draw(t, "replay") {
			c = &fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{
				ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Delivery: d.Ref.Proto()},
			}}
		}
		s.Apply(c)
	}
}

// hook parses a directive about webhooks.
func (r *Runner) hook(t *testing.T, d *datadriven.TestData, who string) *fsmpb.Command {
	name, n, _ := strings.Cut(who, "/")
	var at *webhooks.DeliveryView
	if i, err := strconv.Atoi(n); err == nil {
		at = r.H.Deliveries(name)[i-1]
	}
	split := func(key string) []string {
		return strings.FieldsFunc(arg(d, key), func(c rune) bool { return c == ',' })
	}
	switch d.Cmd {
	case "source":
		c := SetSource(who, r.Graphs[arg(d, "graph")], split("secrets")...)
		c.GetSetWebhook().Source.Scheme = arg(d, "scheme")
		return c
	case "endpoint":
		c := SetEndpoint(who, split("events")...)
		c.GetSetWebhook().Endpoint.Url, c.GetSetWebhook().Endpoint.Workflows = arg(d, "url"), split("workflows")
		c.GetSetWebhook().Rotate = arg(d, "rotate") != ""
		return c
	case "receive":
		r.Names[JobID(arg(d, "job")).String()] = arg(d, "job")
		return Receive(who, arg(d, "id"), arg(d, "job"))
	case "deliver":
		c := ReportOf(at, uint32(number(d, "status")), number(d, "after"))
		if a := number(d, "attempt"); a > 0 {
			c.GetReportDelivery().Attempt = uint32(a)
		}
		return c
	case "replay":
		c := &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: name}
		if at != nil {
			c.Delivery = at.Ref.Proto()
		}
		return &fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: c}}
	}
	change := fsmpb.WebhookChange(fsmpb.WebhookChange_value["WEBHOOK_CHANGE_"+strings.ToUpper(arg(d, "change"))])
	if arg(d, "endpoint") != "" {
		return ChangeHook(EndpointName("default", who), change)
	}
	return ChangeHook(sourceName("default", who), change)
}
