package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// SetSchedule creates a schedule, or updates the one of that name and reports existing. It is
// idempotent.
func (e *Engine) SetSchedule(ctx context.Context, c *fsmpb.SetSchedule) (existing bool, index uint64, err error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_SetSchedule{SetSchedule: c}})
	return a.Existing, index, err
}

// DeleteSchedule deletes a schedule. Its jobs keep running.
func (e *Engine) DeleteSchedule(ctx context.Context, namespace, name string) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_DeleteSchedule{
		DeleteSchedule: &fsmpb.DeleteSchedule{Namespace: namespace, Name: name}}})
	return index, err
}

// PauseSchedule pauses a schedule. After it returns, no run starts. It takes priority over
// submissions.
func (e *Engine) PauseSchedule(ctx context.Context, namespace, name, note string) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_PauseSchedule{
		PauseSchedule: &fsmpb.PauseSchedule{Namespace: namespace, Name: name, Note: note}}})
	return index, err
}

// ResumeSchedule resumes a schedule from the current time.
func (e *Engine) ResumeSchedule(ctx context.Context, namespace, name string) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_PauseSchedule{
		PauseSchedule: &fsmpb.PauseSchedule{Namespace: namespace, Name: name, Resume: true}}})
	return index, err
}

// TriggerSchedule starts a run of a schedule at once, with the given job ID. existing reports that
// the job had already been created.
func (e *Engine) TriggerSchedule(
	ctx context.Context, namespace, name string, job fsm.JobID, tickMS int64,
) (existing bool, index uint64, err error) {
	a, index, err := e.executeNewWork(ctx, &fsmpb.Command{Kind: &fsmpb.Command_TriggerSchedule{
		TriggerSchedule: &fsmpb.TriggerSchedule{Namespace: namespace, Name: name, Job: job[:], TickMs: tickMS}}})
	return a.Existing, index, err
}

// clientSkewMS is how far a client's clock may be ahead.
const clientSkewMS = 10_000

// BackfillSchedule creates the missing jobs of the scheduled runs in [fromMS, toMS). If there are
// too many for one call, nextMS says where to continue; otherwise it is 0.
//
// A toMS that is slightly in the future counts as now, to allow for the client's clock skew.
func (e *Engine) BackfillSchedule(
	ctx context.Context, namespace, name string, fromMS, toMS int64,
) (made, present uint64, nextMS int64, index uint64, err error) {
	if _, now, _ := e.cfg.Time.Times(); toMS > now && toMS < now+clientSkewMS {
		toMS = now
	}
	a, index, err := e.executeNewWork(ctx, &fsmpb.Command{Kind: &fsmpb.Command_BackfillSchedule{
		BackfillSchedule: &fsmpb.BackfillSchedule{Namespace: namespace, Name: name, FromMs: fromMS, ToMs: toMS}}})
	return a.Made, a.Present, a.NextMS, index, err
}

// SetZones updates the time zone rules that schedules use.
func (e *Engine) SetZones(ctx context.Context, zones []*fsmpb.ZoneRules) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_SetZones{SetZones: &fsmpb.SetZones{Zones: zones}}})
	return index, err
}

// SetWebhook creates or updates a webhook source or endpoint; created tells which.
func (e *Engine) SetWebhook(ctx context.Context, c *fsmpb.SetWebhook) (created bool, index uint64, err error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_SetWebhook{SetWebhook: c}})
	return a.Created, index, err
}

// ChangeWebhook pauses, resumes, tests or deletes a webhook source or endpoint. When it tests an
// endpoint, it returns the delivery that it created.
func (e *Engine) ChangeWebhook(ctx context.Context, c *fsmpb.ChangeWebhook) (test fsm.DeliveryRef, index uint64, err error) {
	a, index, err := e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_ChangeWebhook{ChangeWebhook: c}})
	return a.Delivery, index, err
}

// ReceiveWebhook turns a verified webhook into a job or a signal. existing reports a duplicate.
func (e *Engine) ReceiveWebhook(ctx context.Context, c *fsmpb.ReceiveWebhook) (job fsm.JobID, existing bool, err error) {
	a, _, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_ReceiveWebhook{ReceiveWebhook: c}})
	return a.Job, a.Existing, err
}

// ReportDelivery records a delivery attempt. It takes priority over submissions, because a delivery
// that is not recorded is sent again.
func (e *Engine) ReportDelivery(ctx context.Context, c *fsmpb.ReportDelivery) error {
	_, _, err := e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_ReportDelivery{ReportDelivery: c}})
	return err
}

// ReplayDelivery schedules deliveries again, and returns their number.
func (e *Engine) ReplayDelivery(ctx context.Context, c *fsmpb.ReplayDelivery) (replayed uint32, index uint64, err error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: c}})
	return a.Count, index, err
}

// RetryDeliveriesNow ends the backoff of an endpoint's deliveries, and returns their number. It
// takes several entries if there are many, and is safe to repeat after an error.
func (e *Engine) RetryDeliveriesNow(
	ctx context.Context, namespace, endpoint string,
) (deliveries uint32, index uint64, err error) {
	for after := uint64(0); ; {
		c := &fsmpb.ReplayDelivery{Namespace: namespace, Endpoint: endpoint, InBackoffAfter: new(after)}
		a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: c}})
		deliveries += a.Count
		after = a.Delivery.Seq
		if err != nil || after == 0 {
			return deliveries, index, err
		}
		ctx = By(ctx, nil) // one audit event for all batches
	}
}

// Webhooks is signaled when a delivery is due or may be retried. It must have only one reader: the
// sender of deliveries in this term.
func (e *Engine) Webhooks() <-chan struct{} { return e.webhooks }
