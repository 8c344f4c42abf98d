package flows

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// SignOff asks Ann about an expense, and after a day also Bob. It fails if neither answers.
var SignOff = durable.Define("sign-off", func(ctx context.Context, r Report) (bool, error) {
	question := durable.Ask(ctx, "pay", sdk.Link[bool]{
		At:      "https://jobs.example.org",
		For:     "ann",
		Asks:    fmt.Sprintf("Pay %d EUR to %s?", r.Amount, r.Who),
		Answers: []sdk.Answer[bool]{{Label: "Approve", Value: true}, {Label: "Reject"}},
		Within:  72 * time.Hour,
	}, mailTo("ann"))
	if durable.First(ctx, question, durable.After(ctx, 24*time.Hour)) == 1 {
		// If this fails, Ann can still answer, and the job's log has the error.
		_ = question.Send(ctx, "bob", mailTo("bob"))
	}
	answer, err := question.Get(ctx)
	return answer.Value, err
})

func mailTo(person string) func(context.Context, string) error {
	return func(ctx context.Context, url string) error { return SendMail(ctx, sdk.Key(ctx), person, url) }
}

// Reimburse pays an expense only after a yes to that very expense.
var Reimburse = sdk.NewWorkflow("reimburse", func(r sdk.Ref[Report]) sdk.Ref[string] {
	return sdk.If(sdk.Then(r, SignOff), r, Pay, Decline)
})
