package api

import (
	"net/url"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// The path or query of a webhook's URL is often its receiver's credential. The node that responds to
// the caller hides them, because a leader of release 0.9 does not.

// hideEndpointURLs leaves only the hosts of the URLs, unless the actor may set webhooks: an edit reads
// an endpoint and writes it back. SetWebhook rejects a bare host, so it never replaces a URL.
func hideEndpointURLs(a *authz.Actor, res *apiv1.ListWebhooksResponse) {
	maySet := a.Check(policyByPath[apiv1connect.FanfoldSetWebhookProcedure].rule(), nil) == nil
	for _, status := range res.GetEndpoints() {
		status.LastError = problems.WithoutURLs(status.GetLastError())
		if endpoint := status.GetEndpoint(); endpoint != nil && !maySet {
			endpoint.Url = hostOfURL(endpoint.GetUrl())
		}
	}
}

func hideDeliveryURLs(res *apiv1.ListDeliveriesResponse) {
	for _, d := range res.GetDeliveries() {
		d.LastError = problems.WithoutURLs(d.GetLastError())
	}
}

func hostOfURL(text string) string {
	if !strings.Contains(text, "://") { // the leader has shortened it already
		return text
	}
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Host
}
