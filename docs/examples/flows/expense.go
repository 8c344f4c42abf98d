package flows

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Report is an expense report.
type Report struct {
	ID     int    `json:"id"`
	Who    string `json:"who"`
	Amount int    `json:"amount"`
}

// Decision is the approver's answer.
type Decision struct {
	Yes bool `json:"yes"`
}

// Decided is the signal that carries the decision.
var Decided = sdk.NewSignal[Decision]("expense.decided")

// Ask, Remind, Pay and Decline stand in for the messages and the payment.
var (
	Ask     = sdk.NewTask("expense.ask", func(_ context.Context, r Report) (string, error) { return "asked about " + r.Who, nil })
	Remind  = sdk.NewTask("expense.remind", func(_ context.Context, r Report) (string, error) { return "reminded of " + r.Who, nil })
	Pay     = sdk.NewTask("expense.pay", func(_ context.Context, r Report) (string, error) { return fmt.Sprint("paid ", r.Amount), nil })
	Decline = sdk.NewTask("expense.decline", func(_ context.Context, r Report) (string, error) { return "declined", nil })
)

// AskAgain sends a reminder and waits another two days.
var AskAgain = sdk.NewWorkflow("expense.again", func(r sdk.Ref[Report]) sdk.Ref[sdk.Received[Decision]] {
	return sdk.AwaitSignal(sdk.Then(r, Remind), Decided, sdk.Within(48*time.Hour))
})

// Expense waits for approval, with a reminder after a day. No answer declines the expense.
var Expense = sdk.NewWorkflow("expense", func(r sdk.Ref[Report]) sdk.Ref[string] {
	first := sdk.AwaitSignal(sdk.Then(r, Ask), Decided, sdk.Within(24*time.Hour))
	late := sdk.Pick(first, func(a *sdk.Received[Decision]) *bool { return &a.TimedOut })
	said := sdk.WhenOr(late, r, AskAgain, first)
	yes := sdk.Pick(said, func(a *sdk.Received[Decision]) *bool { return &a.Value.Yes })
	return sdk.If(yes, r, Pay, Decline)
})

func mail(ctx context.Context, client *sdk.Client, job string, r Report) (link string, err error) {
	return Decided.Link(ctx, client, job, sdk.Link[Decision]{
		For:    "ann",
		Asks:   fmt.Sprintf("%s has spent %d EUR. Do we pay that?", r.Who, r.Amount),
		Within: 72 * time.Hour,
		Answers: []sdk.Answer[Decision]{
			{Label: "Approve", Value: Decision{Yes: true}},
			{Label: "Reject", Value: Decision{}},
		},
	})
}

func approve(ctx context.Context, client *sdk.Client, job string) error {
	return Decided.Send(ctx, client, sdk.ToJob(job), Decision{Yes: true}, sdk.SignalBy("ann"))
}
