package webhooks

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// ChangeWebhook pauses, resumes, tests or deletes a webhook source or endpoint, for
// Client.PauseWebhookSource and related calls. A paused source rejects messages, and a paused
// endpoint holds back its deliveries. Deleting an endpoint deletes its deliveries. Pausing and
// resuming are idempotent, but each test sends another delivery.
//
// Refusals: NOT_FOUND, INVALID.
func ChangeWebhook(t *txn.Tx, c *fsmpb.ChangeWebhook) txn.Answer {
	ns := c.GetName().GetNamespace()
	switch k := c.GetName().GetKind().(type) {
	case *fsmpb.WebhookName_Source:
		s := loadSource(t, ns, k.Source)
		if s == nil {
			return txn.Answer{Refusal: noSource(ns, k.Source)}
		}
		return changeSource(t, s, c.Change)
	case *fsmpb.WebhookName_Endpoint:
		p := memoryOf(t.Env).byName[ns][k.Endpoint]
		if p == nil {
			return txn.Answer{Refusal: noEndpoint(ns, k.Endpoint)}
		}
		return changeEndpoint(t, p, c.Change)
	}
	return txn.Reject(refusal.CodeInvalid, "specify a webhook source or a webhook endpoint")
}

func changeSource(t *txn.Tx, s *hookSource, change fsmpb.WebhookChange) txn.Answer {
	switch change {
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE:
		t.Del(keySource(s.namespace, s.name))
		if s.makesJobs() {
			t.Unrefer(s.graph)
		}
		memoryOf(t.Env).sources--
		return txn.Answer{}
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_PAUSE:
		s.paused = true
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_RESUME:
		s.paused = false
	default:
		return txn.Reject(refusal.CodeInvalid, "a webhook source can be paused, resumed and deleted")
	}
	setSource(t, s)
	return txn.Answer{}
}

func changeEndpoint(t *txn.Tx, p *hookEndpoint, change fsmpb.WebhookChange) txn.Answer {
	switch change {
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE:
		memoryOf(t.Env).remove(p)
		t.Del(keyEndpoint(p.namespace, p.name))
		t.DropPrefix(keyDeliveries(p.id))
		t.Result.Webhooks = true
		return txn.Answer{}
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_PAUSE:
		p.paused = true
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_RESUME:
		p.paused = false
		p.disabled = ""
		p.notBefore = 0
		t.Result.Webhooks = true
	case fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST:
		if p.disabled != "" {
			return txn.Reject(refusal.CodeConflict, "the endpoint is disabled (%s): resume it first", p.disabled)
		}
		ref := deliver(t, p, EventTest, record.JobID{}, eventBody(EventTest, t.Wall, eventData{Namespace: p.namespace, Endpoint: p.name}))
		if ref == (record.DeliveryRef{}) {
			return txn.Reject(refusal.CodeTooLarge, "the endpoint has %d pending deliveries, the maximum", PendingMax)
		}
		return txn.Answer{Delivery: ref}
	default:
		return txn.Reject(refusal.CodeInvalid, "a webhook endpoint can be paused, resumed, tested and deleted")
	}
	memoryOf(t.Env).touch(p)
	return txn.Answer{}
}

// RemoveSome deletes at most the given number of a namespace's sources and endpoints, and returns
// how many it deleted.
func RemoveSome(t *txn.Tx, namespace string, limit int) (removed int) {
	var names []*fsmpb.WebhookName
	low := keySource(namespace, "")
	t.Ascend(low, record.PrefixEnd(low), limit, func(k, _ []byte) {
		names = append(names, &fsmpb.WebhookName{Namespace: namespace, Kind: &fsmpb.WebhookName_Source{Source: string(k[len(low):])}})
	})
	for _, p := range slices.Clone(memoryOf(t.Env).ordered[namespace]) {
		names = append(names, &fsmpb.WebhookName{Namespace: namespace, Kind: &fsmpb.WebhookName_Endpoint{Endpoint: p.name}})
	}
	names = names[:min(len(names), limit)]
	for _, name := range names {
		t.Spend(4 * txn.KeyCost)
		ChangeWebhook(t, &fsmpb.ChangeWebhook{Name: name, Change: fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE})
	}
	return len(names)
}
