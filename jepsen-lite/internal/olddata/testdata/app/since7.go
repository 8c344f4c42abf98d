package app

import (
	"context"
	"errors"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func init() {
	releases[7] = func(a *App) {
		a.addQuestion()
		a.addStream()
		charge := a.task("charge", a.runSlowly, sdk.AtMostOnce(), sdk.UndoUncertain())
		charge = a.compensated(charge, "refund", a.run)
		a.add(Case{
			Name: "order", Start: submit(a.workflow("order", func(in ref) ref { return chain(in, charge) })),
			Before: "order.charge", After: "order.uncertain.refund", Want: "FAILURE",
		})
	}
}

// addQuestion adds a function that returns whether its question has timed out.
func (a *App) addQuestion() {
	answers := []sdk.Answer[bool]{{Label: "Yes", Value: true}}
	link := sdk.Link[bool]{For: "ann", Asks: "Pay?", Answers: answers, Within: Soon}
	ask := durable.Define("ask", func(ctx context.Context, in string) (bool, error) {
		_, err := durable.Ask(ctx, "pay", link, func(ctx context.Context, _ string) error {
			a.log(ctx, in+".send")
			return nil
		}).Get(ctx)
		return errors.Is(err, durable.ErrTimeout), nil
	})
	a.add(Case{Name: "unanswered", Start: submit(register(a, ask)), Before: "unanswered.send", Want: "true"})
}

func (a *App) addStream() {
	output := sdk.NewStream[string]("output")
	write := a.task("write", func(ctx context.Context, run string) (string, error) {
		a.log(ctx, run)
		return run, output.Append(ctx, run)
	})
	a.add(Case{
		Name:  "stream",
		Start: submit(a.workflow("stream", func(in ref) ref { return chain(in, write, a.slow, write) })),
		Result: func(ctx context.Context, c *sdk.Client, id string) (string, error) {
			var values []string
			for event, err := range output.Follow(ctx, c, id, "") {
				if err != nil {
					return "", err
				}
				values = append(values, event.Values...)
			}
			return strings.Join(values, " "), nil
		},
		Before: "stream.write stream.write.slow",
		After:  "stream.write.slow stream.write.slow.write",
		Want:   "stream.write stream.write.slow.write",
	})
}
