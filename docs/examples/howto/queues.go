package howto

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Mail is a message sent on behalf of a tenant.
type Mail struct {
	Tenant string `json:"tenant"`
	To     string `json:"to"`
}

// Send uses the tenant of each input as its fairness key.
var Send = sdk.NewTask("mail.send", func(_ context.Context, m Mail) (string, error) { return m.To, nil },
	sdk.Queue("mail"), sdk.PartitionBy("/tenant"))

func favour(ctx context.Context, client *sdk.Client, tenant string) error {
	return client.SetQueue(ctx, "mail", sdk.QueueSettings{Weights: map[string]int{tenant: 5}})
}

func tenAtOnceAMinute(ctx context.Context, client *sdk.Client) error {
	return client.SetLimit(ctx, sdk.Limit{
		Scope: sdk.LimitTask, Name: "mail.send", Kind: sdk.LimitRate, N: 100, Period: time.Minute, Burst: 10,
	})
}

// Workers that share 16 slots between two queues.
var (
	shares = sdk.WorkerConfig{Queues: map[string]int{"urgent": 3, "bulk": 1}, Slots: 16}
	strict = sdk.WorkerConfig{Queues: map[string]int{"urgent": 2, "bulk": 1}, Slots: 16, Strict: true}
)
