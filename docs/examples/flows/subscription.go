package flows

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Member is a subscriber.
type Member struct {
	ID    int `json:"id"`
	Price int `json:"price"` // a month
}

// Left is the signal that a member has canceled. Its value is the reason.
var Left = sdk.NewSignal[string]("member.left")

// Bill sends a member an invoice, and Part confirms a cancellation.
var (
	Bill = sdk.NewTask("member.bill", func(_ context.Context, m Member) (string, error) { return fmt.Sprint("billed ", m.Price), nil })
	Part = sdk.NewTask("member.part", func(_ context.Context, m Member) (string, error) { return "left", nil })
)

// months bills a member once a month, n times or until the member cancels.
func months(n int) *sdk.Workflow[Member, string] {
	return sdk.NewWorkflow(fmt.Sprint("month-", n), func(m sdk.Ref[Member]) sdk.Ref[string] {
		billed := sdk.Then(m, Bill)
		if n == 1 {
			return billed
		}
		return sdk.If(stays(billed, m, 30*24*time.Hour), m, months(n-1), Part)
	})
}

// stays waits up to d for a cancellation, and yields true if none arrives.
func stays(after sdk.Anchor, m sdk.Ref[Member], d time.Duration) sdk.Ref[bool] {
	left := sdk.AwaitSignal(after, Left, sdk.Within(d), sdk.About(sdk.Pick(m, func(m *Member) *int { return &m.ID })))
	return sdk.Pick(left, func(r *sdk.Received[string]) *bool { return &r.TimedOut })
}

// Subscription is free for two weeks, and then bills monthly for a year.
var Subscription = sdk.NewWorkflow("subscription", func(m sdk.Ref[Member]) sdk.Ref[string] {
	return sdk.If(stays(m, m, 14*24*time.Hour), m, months(12), Part)
})
