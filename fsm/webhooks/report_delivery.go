package webhooks

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// statusGone is the HTTP status with which a receiver asks for no more deliveries.
const statusGone = 410

// ReportDelivery records the outcome of an attempt: the delivery succeeds, is scheduled for a
// retry, or fails permanently. The leader that made the attempt proposes it. Status 410 also
// disables the endpoint, whose other deliveries stay pending.
//
// Refusals: STALE (the attempt was already reported, or the delivery has ended or was deleted).
func (t Tx) ReportDelivery(c *fsmpb.ReportDelivery) kernel.Answer {
	p := t.hooks().byID[c.GetDelivery().GetEndpoint()]
	d := t.delivery(deliveryRefOf(c.Delivery))
	if p == nil || d == nil || d.state != DeliveryPending || c.Attempt != d.attempts+1 {
		return kernel.No(kernel.CodeStale, "this attempt was already reported, or the delivery has finished")
	}
	t.removePending(p, d)
	d.attempts++
	d.status, d.err = c.Status, kernel.Truncate(c.Error, deliveryErrorMax)
	p.lastStatus, p.lastError, p.lastMS = d.status, d.err, t.Now
	if c.Status >= 200 && c.Status < 300 {
		d.err, p.lastError = "", ""
		p.delivered++
		p.notBefore = 0
		t.Counters().Deliveries++
		t.addEnded(p, d, DeliveryDelivered)
		return kernel.Answer{}
	}
	t.Counters().DeliveryFailures++
	if c.Status == statusGone {
		p.disabled = fmt.Sprintf("it answered 410 Gone at %s", Stamp(t.Wall))
		p.failed++
		t.addEnded(p, d, DeliveryFailed)
		return kernel.Answer{}
	}
	if after := min(c.RetryAfterMs, retryAfterMaxMS); after > 0 {
		p.notBefore = max(p.notBefore, t.Now+after)
	}
	if next := d.retryMS(t.Now, c.RetryAfterMs); next > 0 {
		t.addPending(p, d, next)
		return kernel.Answer{}
	}
	p.failed++
	t.addEnded(p, d, DeliveryFailed)
	return kernel.Answer{}
}
