package howto

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Payment is the part of Stripe's message that is of use.
type Payment struct {
	Type string `json:"type"`
}

// Paid runs once for each webhook.
var Paid = sdk.NewTask("orders.paid", func(ctx context.Context, e sdk.WebhookEvent[Payment]) (string, error) {
	return e.Payload.Type, nil
})

func listen(ctx context.Context, client *sdk.Client, secret string) error {
	return sdk.SetWebhookSource(ctx, client, sdk.WebhookSource{
		Name: "payments", Scheme: sdk.WebhookStripe, Secrets: []string{secret}, Events: []string{"charge.succeeded"},
		Options: []sdk.SubmitOption{sdk.Retain(72 * time.Hour)}, // applied to each job
	}, Paid)
}
