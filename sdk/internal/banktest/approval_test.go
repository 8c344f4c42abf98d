package banktest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// negotiate quotes up to three prices, and returns the bill for the one that is approved.
func (s *shop) negotiate(ctx context.Context, b bill) (bill, error) {
	for range 3 {
		var err error
		b.Amount, err = durable.Step(ctx, "quote", func(context.Context) (int, error) {
			return listPrice + int(s.quotes.Add(1)), nil // never the same twice
		})
		if err != nil {
			return b, err
		}
		yes, err := s.ask(ctx, b)
		if yes {
			return b, nil
		}
		if err != nil && !errors.Is(err, durable.ErrTimeout) {
			return b, err
		}
	}
	return b, errors.New("no price was approved")
}

// ask asks two people, either of whom may decide. For every other order, it reminds the first.
func (s *shop) ask(ctx context.Context, b bill) (bool, error) {
	mail := func(_ context.Context, url string) error { return s.mail(b, url) }
	question := durable.Ask(ctx, "pay", sdk.Link[bool]{
		For:     "first approver",
		Asks:    fmt.Sprintf("Pay %d?", b.Amount),
		Within:  day,
		Answers: []sdk.Answer[bool]{{Label: "Yes", Value: true}, {Label: "No"}},
	}, mail)
	if err := question.Send(ctx, "second approver", mail); err != nil {
		return false, err
	}
	if b.Order%2 == 0 && durable.First(ctx, question, durable.After(ctx, time.Hour)) == 1 {
		if err := question.Send(ctx, "first approver", mail); err != nil {
			return false, err
		}
	}
	answer, err := question.Get(ctx)
	return answer.Value, err
}

// mail delivers a link to someone who answers at once, later or too late, and clicks twice.
func (s *shop) mail(b bill, url string) error {
	a := s.accounts[b.Order]
	label := oneOf(a, "Yes", "No")
	s.after(oneOf(a, 0, time.Minute, 2*time.Hour, 25*time.Hour, 30*time.Hour), func() {
		if label == "Yes" {
			a.approve(b.Amount)
		}
		for range 2 {
			a.logf("%s to %d: %v", label, b.Amount, sdktest.Answer(s.ctx, s.client, url, label))
		}
	})
	if a.chance(0.2) {
		return errReset
	}
	return nil
}
