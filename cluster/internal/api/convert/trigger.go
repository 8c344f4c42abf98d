package convert

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ScheduleStatus converts a schedule. If whole is set, it includes the graph, input and options.
func ScheduleStatus(v *fsm.ScheduleView, whole bool) *apiv1.ScheduleStatus {
	c := v.Set
	out := &apiv1.ScheduleStatus{
		Schedule: &apiv1.Schedule{
			Namespace: c.GetNamespace(), Name: c.GetName(), Cron: c.GetCron(), EveryMs: c.GetEveryMs(), Zone: c.GetZone(),
			RetainMs: c.GetRetainMs(), Missed: strings.TrimPrefix(c.GetMissed().String(), "MISSED_"), MissedMax: c.GetMissedMax(),
			Overlap: strings.TrimPrefix(c.GetOverlap().String(), "OVERLAP_"), StartMs: c.GetStartMs(), EndMs: c.GetEndMs(),
			JitterMs: c.GetJitterMs(), LateMs: c.GetLateMs(), Paused: c.GetPaused(),
		},
		Workflow: v.Workflow, CreatedMs: v.CreatedMS, UpdatedMs: v.UpdatedMS, Note: v.Note, Revision: v.Revision,
		NextTickMs: v.NextTickMS, NextDueMs: v.NextDueMS, LastTickMs: v.LastTickMS, WaitingTickMs: v.WaitingTickMS,
		Running: v.Running, Fired: v.Fired, Skipped: v.Skipped, Missed: v.Missed, Refused: v.Refused, ZoneRelease: v.ZoneRelease,
	}
	if whole {
		out.Schedule.Graph, out.Schedule.Input = c.GetGraph(), &apiv1.Value{Inline: c.GetInput().GetInline()}
		out.Schedule.Options = StoredOptions(c.GetOptions())
	}
	if c.GetByName() {
		out.Schedule.Graph, out.Schedule.Workflow = nil, v.Workflow
	}
	if h := v.Holding; h != nil {
		out.Holding = &apiv1.HoldingJob{
			Job: h.Job.String(), SinceMs: h.SinceMS, State: h.State.String(), Text: h.Text, UntilMs: h.UntilMS,
		}
	}
	for _, t := range v.Recent {
		tick := &apiv1.Tick{TickMs: t.TickMS, AtMs: t.AtMS, Outcome: t.Outcome.String(), Reason: t.Reason}
		if code, message, ok := strings.Cut(t.Reason, ": "); ok { // a rejection
			tick.Reason = code + ": " + wording.Text(message)
		}
		if !t.Job.IsZero() {
			tick.Job = t.Job.String()
		}
		out.Recent = append(out.Recent, tick)
	}
	return out
}

// ParseWebhookName validates the name of a webhook source or endpoint.
func ParseWebhookName(n *apiv1.WebhookName) (*fsmpb.WebhookName, error) {
	ns, err := ParseNamespace(n.GetNamespace())
	if err != nil {
		return nil, err
	}
	out := &fsmpb.WebhookName{Namespace: ns}
	switch k := n.GetKind().(type) {
	case *apiv1.WebhookName_Source:
		out.Kind, err = &fsmpb.WebhookName_Source{Source: k.Source}, CheckName("webhook source", k.Source)
	case *apiv1.WebhookName_Endpoint:
		out.Kind, err = &fsmpb.WebhookName_Endpoint{Endpoint: k.Endpoint}, CheckName("webhook endpoint", k.Endpoint)
	default:
		err = Invalid("a webhook source or endpoint is required")
	}
	return out, err
}

// WebhookSource converts a source, without its secrets and its graph.
func WebhookSource(p *fsm.SourceView) *apiv1.WebhookSourceStatus {
	return &apiv1.WebhookSourceStatus{
		Name: p.Name, Namespace: p.Namespace, Workflow: p.Workflow, Secrets: uint32(len(p.Secrets)), Paused: p.Paused,
		Received: p.Received, Duplicates: p.Duplicates, LastMs: p.LastMS, CreatedMs: p.CreatedMS, Revision: p.Revision,
		Source: &apiv1.WebhookSource{
			Scheme: p.Scheme, ToleranceMs: p.ToleranceMS, MaxBytes: p.MaxBytes, Events: p.Events, RetainMs: p.RetainMS,
			Signal: p.Signal, About: p.About,
		},
	}
}

// WebhookEndpoint converts an endpoint, without its secrets.
func WebhookEndpoint(p *fsm.EndpointView) *apiv1.WebhookEndpointStatus {
	return &apiv1.WebhookEndpointStatus{
		Name: p.Name, Namespace: p.Namespace, Secrets: uint32(len(p.Secrets)), Paused: p.Paused, Disabled: p.Disabled,
		Pending: p.Pending, Delivered: p.Delivered, Failed: p.Failed, Dropped: p.Dropped, Revision: p.Revision,
		LastStatus: p.LastStatus, LastError: p.LastError, LastMs: p.LastMS, NotBeforeMs: p.NotBeforeMS, CreatedMs: p.CreatedMS,
		Endpoint: &apiv1.WebhookEndpoint{
			Url: p.URL, Events: p.Events, Workflows: p.Workflows, Parallel: p.Parallel, TimeoutMs: p.TimeoutMS,
		},
	}
}

// ParseDeliveryID validates the ID of an outgoing webhook delivery.
func ParseDeliveryID(id string) (fsm.DeliveryRef, error) {
	ref, ok := fsm.ParseDeliveryID(id)
	if !ok {
		return ref, Invalid("invalid delivery ID %.64q: expected msg_..., as printed by `fanfold webhook delivery list`", id)
	}
	return ref, nil
}

// Delivery converts an outgoing webhook delivery, without its body.
func Delivery(v *fsm.View, endpoint string, d *fsm.DeliveryView) *apiv1.Delivery {
	out := &apiv1.Delivery{
		Id: fsm.DeliveryID(v.ClusterID(), d.Ref), Endpoint: endpoint, Event: d.Event, State: d.State.String(), Attempts: d.Attempts,
		CreatedMs: d.CreatedMS, DueMs: d.DueMS, EndedMs: d.EndedMS, LastStatus: d.LastStatus, LastError: d.LastError,
	}
	if !d.Job.IsZero() {
		out.Job = d.Job.String()
	}
	return out
}

// StoredOptions returns the job options of a schedule or a webhook source, or nil if it has none.
func StoredOptions(encoded []byte) *apiv1.JobOptions {
	options := new(apiv1.JobOptions) // both messages use the same field numbers
	err := proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(encoded, options)
	if err != nil || proto.Size(options) == 0 {
		return nil
	}
	return options
}
