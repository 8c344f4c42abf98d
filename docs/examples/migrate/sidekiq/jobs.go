// Package sidekiq (example) holds the code of docs/migrate/sidekiq.md: Sidekiq's features, written
// for Fanfold.
package sidekiq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Signup is the input of Welcome.
type Signup struct {
	User  int
	Email string
}

// errBounced is the mailer's error for an address that does not exist.
var errBounced = errors.New("the address bounces")

// Welcome sends a mail. It uses the default backoff, which is Sidekiq's: n^4 + 15 s.
var Welcome = sdk.NewTask("mail.welcome", func(ctx context.Context, s Signup) (string, error) {
	id, err := send(s.Email, sdk.Key(ctx)) // idempotency key: a retry sends no duplicate
	if errors.Is(err, errBounced) {
		return "", sdk.Permanent(err) // do not retry
	}
	return id, err
})

// Report is sidekiq_options queue: "low", retry: 5, with a sidekiq_retry_in of ten seconds times
// the attempt number.
var Report = sdk.NewTask("report", func(ctx context.Context, month int) (string, error) {
	text, err := render(month)
	if err != nil {
		return "", sdk.RetryAfter(err, 10*time.Second*time.Duration(sdk.Info(ctx).Attempt))
	}
	return text, nil
}, sdk.Queue("low"), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 6}))

// Stand-ins that tests replace.
var (
	send   = func(to, key string) (string, error) { return "mail " + key + " to " + to, nil }
	render = func(month int) (string, error) { return fmt.Sprintf("report of month %d", month), nil }
)
