package webhooks

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// ReplayDelivery sends deliveries again, for Client.ReplayDelivery: either one delivery in any
// state, or an endpoint's failed deliveries, of which at most 1,000 are kept. Each keeps its ID,
// becomes due at once, and restarts its backoff.
//
// Refusals: NOT_FOUND, CONFLICT (the endpoint is disabled).
func (t Tx) ReplayDelivery(c *fsmpb.ReplayDelivery) kernel.Answer {
	p := t.hooks().byName[c.Namespace][c.Endpoint]
	if c.Delivery != nil {
		p = t.hooks().byID[c.Delivery.Endpoint]
	}
	switch {
	case p == nil || p.namespace != c.Namespace:
		return kernel.Answer{Refusal: noEndpoint(c.Namespace, c.Endpoint)}
	case p.disabled != "":
		return kernel.No(kernel.CodeConflict, "the endpoint %q is disabled (%s): resume it first", p.name, p.disabled)
	case c.Delivery == nil:
		return t.replayFailed(p, t.Clock().Elapsed(c.SinceMs))
	}
	d := t.delivery(deliveryRefOf(c.Delivery))
	if d == nil {
		return kernel.No(kernel.CodeNotFound, "there is no such delivery: `fanfold webhook delivery list ENDPOINT` lists the last %d finished deliveries and all pending ones", EndedMax)
	}
	t.replay(p, d)
	return kernel.Answer{Delivery: d.ref, Count: 1}
}

func (t Tx) replayFailed(p *hookEndpoint, since int64) kernel.Answer {
	var failed []*delivery
	t.Ascend(keyEnded(p.id, p.head), keyEnded(p.id, p.tail), 0, func(_, b []byte) { // at most EndedMax
		if d := t.delivery(record.DeliveryRef{Endpoint: p.id, Seq: record.BigEndian.Uint64(b)}); d.state == DeliveryFailed && d.createdMS >= since {
			failed = append(failed, d)
		}
	})
	for _, d := range failed {
		t.replay(p, d)
	}
	return kernel.Answer{Count: uint32(len(failed))}
}

func (t Tx) replay(p *hookEndpoint, d *delivery) {
	if d.state == DeliveryPending {
		t.removePending(p, d)
	} else {
		t.removeEnded(p, d)
	}
	d.attemptsAtReplay, d.startMS = d.attempts, t.Now
	t.addPending(p, d, t.Now)
}
