package flows

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

// Approved and Rejected carry a reviewer's comment.
var (
	Approved = sdk.NewSignal[string]("review.approved")
	Rejected = sdk.NewSignal[string]("review.rejected")
)

// Release handles an approval.
var Release = sdk.NewTask("review.release", func(_ context.Context, r sdk.Received[string]) (string, error) {
	return "released: " + r.Value, nil
})

// SendBack handles a rejection.
var SendBack = sdk.NewTask("review.send-back", func(_ context.Context, r sdk.Received[string]) (string, error) {
	return "sent back: " + r.Value, nil
})

// Review waits for an approval or a rejection, and handles whichever arrives first.
var Review = sdk.NewWorkflow("review", func(draft sdk.Ref[string]) sdk.Ref[string] {
	return sdk.FirstOf([]sdk.Ref[string]{
		sdk.Then(sdk.AwaitSignal(draft, Approved), Release),
		sdk.Then(sdk.AwaitSignal(draft, Rejected), SendBack),
	})
})
