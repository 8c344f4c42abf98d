package flows

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Question is what the agent works on, with what it has found so far.
type Question struct {
	Text  string
	Notes []string
}

// Thought is one answer of the language model.
type Thought struct {
	Answer  string   // if it is done
	Queries []string // otherwise: what to look up
	Costly  bool     // a person must allow those
}

// Model stands for a language model. Tests replace it.
var Model = func(_ context.Context, q Question) (Thought, error) {
	if len(q.Notes) == 0 {
		return Thought{Queries: []string{q.Text}}, nil
	}
	return Thought{Answer: q.Notes[0]}, nil
}

// SendMail stands for a mail service that takes an idempotency key. Tests replace it.
var SendMail = func(_ context.Context, key, to, text string) error { return nil }

// Think asks the model for the next move.
func (q Question) Think(ctx context.Context) (Thought, error) { return Model(ctx, q) }

var (
	// LookUp runs one query.
	LookUp = sdk.NewTask("agent.look-up", func(_ context.Context, query string) (string, error) { return "about " + query, nil })
	// Search runs all queries in parallel.
	Search = sdk.NewWorkflow("agent.search", func(queries sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.Each(queries, LookUp) })
)

// Agent thinks and searches until it has an answer.
var Agent = durable.Define("agent", func(ctx context.Context, q Question) (string, error) {
	for {
		thought, err := durable.Step(ctx, "think", q.Think) // runs here; its result is recorded
		if err != nil || thought.Answer != "" {
			return thought.Answer, err
		}
		if thought.Costly {
			if ok, err := allowed(ctx, thought.Queries); !ok {
				return "declined", err
			}
		}
		found, err := durable.Call(ctx, Search, thought.Queries) // a graph, on any workers
		if err != nil {
			return "", err
		}
		q.Notes = append(q.Notes, found...)
	}
})

// allowed asks whether the agent may run these queries. No answer within a day means no.
func allowed(ctx context.Context, queries []string) (bool, error) {
	answer, err := durable.Ask(ctx, "allow", sdk.Link[bool]{
		At:      "https://jobs.example.org",
		For:     "ann",
		Asks:    fmt.Sprintf("May I look up %q?", queries),
		Answers: []sdk.Answer[bool]{{Label: "Yes", Value: true}, {Label: "No"}},
		Within:  24 * time.Hour,
	}, func(ctx context.Context, url string) error {
		return SendMail(ctx, sdk.Key(ctx), "ann", url)
	}).Get(ctx)
	if errors.Is(err, durable.ErrTimeout) {
		return false, nil
	}
	return answer.Value, err
}
