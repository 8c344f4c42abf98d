package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// reply is a task that ignores its input and returns text.
func reply[In any](name, text string) *sdk.Task[In, string] {
	return sdk.NewTask(name, func(context.Context, In) (string, error) { return text, nil })
}

func ExampleIf() {
	type Order struct {
		Express bool `json:"express"`
	}
	byAir, byRoad := reply[Order]("if.air", "by air"), reply[Order]("if.road", "by road")
	ship := sdk.NewWorkflow("if", func(order sdk.Ref[Order]) sdk.Ref[string] {
		express := sdk.Pick(order, func(o *Order) *bool { return &o.Express })
		return sdk.If(express, order, byAir, byRoad)
	})
	fmt.Println(run(ship, Order{Express: true}))
	fmt.Println(run(ship, Order{}))
	// Output:
	// by air <nil>
	// by road <nil>
}

func ExampleSwitch() {
	greet := sdk.NewWorkflow("switch", func(language sdk.Ref[string]) sdk.Ref[string] {
		return sdk.Switch(language, language, reply[string]("switch.en", "hello"),
			sdk.On("de", reply[string]("switch.de", "hallo")),
			sdk.On("fr", reply[string]("switch.fr", "bonjour")))
	})
	fmt.Println(run(greet, "fr"))
	fmt.Println(run(greet, "sv"))
	// Output:
	// bonjour <nil>
	// hello <nil>
}

// Two suppliers race. The first quote wins, and the other task is canceled.
func ExampleFirstOf() {
	slow := sdk.NewTask("race.slow", func(ctx context.Context, _ string) (string, error) {
		<-ctx.Done()
		return "", ctx.Err()
	})
	fast := reply[string]("race.fast", "12 EUR")
	quote := sdk.NewWorkflow("race", func(item sdk.Ref[string]) sdk.Ref[string] {
		return sdk.FirstOf([]sdk.Ref[string]{sdk.Then(item, slow), sdk.Then(item, fast)})
	})
	fmt.Println(run(quote, "lamp"))
	// Output: 12 EUR <nil>
}

// The failure of a task becomes a value, and the job succeeds.
func ExampleThenSettled() {
	lookUp := sdk.NewTask("catch.look-up", func(context.Context, string) (int, error) {
		return 0, sdk.Permanent(errors.New("unknown customer"))
	})
	flow := sdk.NewWorkflow("catch", func(name sdk.Ref[string]) sdk.Ref[sdk.Settled[int]] {
		return sdk.ThenSettled(name, lookUp)
	})
	outcome, err := run(flow, "Ada")
	fmt.Println(outcome.Error.Message, err)
	// Output: unknown customer <nil>
}

// A durable timer between two steps. The delay could also be several days.
func ExampleDelay() {
	welcome := reply[string]("timer.welcome", "welcomed")
	remind := reply[string]("timer.remind", "reminded")
	onboard := sdk.NewWorkflow("timer", func(user sdk.Ref[string]) sdk.Ref[string] {
		return sdk.Then(sdk.Then(user, welcome), remind, sdk.Delay(10*time.Millisecond))
	})
	fmt.Println(run(onboard, "Ada"))
	// Output: reminded <nil>
}

// A saga: the bank takes the payment, but its responses are lost. The charge runs out of attempts,
// and is refunded by its idempotency key before Await returns.
func ExampleWithUndo() {
	var bank sync.Map // the amount that is charged under each key; 0 if the key is void
	charge := sdk.WithUndo(
		sdk.NewTask("saga.charge", func(ctx context.Context, amount int) (string, error) {
			bank.LoadOrStore(sdk.Key(ctx), amount)
			return "", errors.New("connection reset")
		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: time.Millisecond})),
		sdk.NewTask("saga.refund", func(_ context.Context, u sdk.Undo[int, string]) (bool, error) {
			if amount, charged := bank.Swap(u.Key, 0); charged && amount != 0 {
				fmt.Println("refunded", amount, "EUR")
			}
			return true, nil
		}),
	).With(sdk.UndoUncertain())
	order := sdk.NewWorkflow("saga", func(amount sdk.Ref[int]) sdk.Ref[string] {
		return sdk.Then(sdk.Then(amount, charge), reply[string]("saga.ship", "shipped"))
	})
	_, err := run(order, 30)
	fmt.Println(errors.Is(err, sdk.ErrJobFailed))
	// Output:
	// refunded 30 EUR
	// true
}

// The lock is released although the job fails.
func ExampleFinally() {
	released := make(chan string, 1)
	lock := reply[string]("finally.lock", "lock 1")
	migrate := sdk.NewTask("finally.migrate", func(context.Context, string) (int, error) {
		return 0, sdk.Permanent(errors.New("syntax error"))
	})
	unlock := sdk.NewTask("finally.unlock", func(_ context.Context, lock string) (bool, error) {
		released <- lock
		return true, nil
	})
	flow := sdk.NewWorkflow("finally", func(database sdk.Ref[string]) sdk.Ref[int] {
		held := sdk.Then(database, lock)
		sdk.Finally(held, unlock)
		return sdk.Then(held, migrate)
	})
	if _, err := run(flow, "orders"); errors.Is(err, sdk.ErrJobFailed) {
		fmt.Println("released", <-released)
	}
	// Output: released lock 1
}
