// Package river (example) is the code of docs/migrate/river.md, for users of River and Asynq.
package river

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Signup is the input of Welcome.
type Signup struct {
	Email string `json:"email"`
}

// Welcome greets a new user.
var Welcome = sdk.NewTask("mail.welcome", func(_ context.Context, s Signup) (string, error) {
	if !strings.Contains(s.Email, "@") {
		return "", sdk.Permanent(errors.New("not an address"))
	}
	return "sent to " + s.Email, nil
}, sdk.Queue("mail"), sdk.Timeout(time.Minute))

func enqueue(ctx context.Context, client *sdk.Client, s Signup) (*sdk.Job[string], error) {
	return Welcome.Submit(ctx, client, s, sdk.RunIn(time.Hour), sdk.Unique(sdk.UniqueConfig{}))
}

func work(ctx context.Context, client *sdk.Client) error {
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"mail": 10}})
	worker.Register(Welcome)
	return worker.Run(ctx)
}
