package sdk_test

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
)

var (
	addOne = sdk.NewTask("child.add-one", func(_ context.Context, n int) (int, error) {
		return n + 1, nil
	})
	addTwo = sdk.NewWorkflow("child.add-two", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.Then(n, addOne), addOne)
	})
)

// A child workflow runs as a separate job, with its own ID and status.
func ExampleThenJob() {
	parent := sdk.NewWorkflow("child.parent", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.ThenJob(n, addTwo)
	})
	fmt.Println(run(parent, 40))
	// Output: 42 <nil>
}

// One child workflow per item.
func ExampleEachJob() {
	parent := sdk.NewWorkflow("child.each", func(list sdk.Ref[[]int]) sdk.Ref[[]int] {
		return sdk.EachJob(list, addTwo)
	})
	fmt.Println(run(parent, []int{1, 2, 3}))
	// Output: [3 4 5] <nil>
}

// A dynamic workflow: a task decides at run time how many steps follow.
func ExampleExpand() {
	plan := sdk.NewTask("child.plan", func(_ context.Context, steps int) (sdk.Plan[int], error) {
		return sdk.Build("child.chain", 100, func(n sdk.Ref[int]) sdk.Ref[int] {
			for range steps {
				n = sdk.Then(n, addOne)
			}
			return n
		})
	})
	dynamic := sdk.NewWorkflow("child.dynamic", func(steps sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Expand(steps, plan)
	})
	fmt.Println(run(dynamic, 3, addOne))
	// Output: 103 <nil>
}
