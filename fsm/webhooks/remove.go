package webhooks

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RemoveSome deletes at most the given number of a namespace's sources and endpoints, and returns
// how many it deleted.
func (t Tx) RemoveSome(namespace string, most int) (removed int) {
	var names []*fsmpb.WebhookName
	low := keySource(namespace, "")
	t.Ascend(low, record.PrefixEnd(low), most, func(k, _ []byte) {
		names = append(names, &fsmpb.WebhookName{Namespace: namespace, Kind: &fsmpb.WebhookName_Source{Source: string(k[len(low):])}})
	})
	for _, p := range slices.Clone(t.hooks().ordered[namespace]) {
		names = append(names, &fsmpb.WebhookName{Namespace: namespace, Kind: &fsmpb.WebhookName_Endpoint{Endpoint: p.name}})
	}
	names = names[:min(len(names), most)]
	for _, name := range names {
		t.Spend(4 * kernel.KeyCost)
		t.ChangeWebhook(&fsmpb.ChangeWebhook{Name: name, Change: fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE})
	}
	return len(names)
}
