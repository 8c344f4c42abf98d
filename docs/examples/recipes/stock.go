package recipes

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
)

// Reserve asks for a number of seats, and replies with how many are left.
var Reserve = sdk.NewRequest[int, int]("reserve")

var take = sdk.NewTask("take", func(ctx context.Context, in sdk.Pair[int, sdk.Received[int]]) (int, error) {
	left, request := in.First, in.Second
	if request.Value > left {
		return left, Reserve.Reject(ctx, request, fmt.Errorf("only %d seats are left", left))
	}
	return left - request.Value, Reserve.Reply(ctx, request, left-request.Value)
})

var anyLeft = sdk.NewTask("any-left", func(_ context.Context, left int) (bool, error) { return left > 0, nil })

// Show sells seats until none is left.
var Show = sdk.NewWorkflow("show", func(seats sdk.Ref[int]) sdk.Ref[int] {
	left := sdk.Then(sdk.Zip(seats, sdk.AwaitSignal(seats, Reserve.Signal)), take)
	sdk.Again(seats, sdk.Then(left, anyLeft), left)
	return left
})

func reserve(ctx context.Context, client *sdk.Client, job string, seats int) (int, error) {
	left, err := Reserve.Call(ctx, client, sdk.ToJob(job), seats)
	return left, err
}
