package flows

import (
	"context"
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

// Think asks the model for the next move.
func (q Question) Think(ctx context.Context) (Thought, error) { return Model(ctx, q) }

var (
	// LookUp runs one query.
	LookUp = sdk.NewTask("agent.look-up", func(_ context.Context, query string) (string, error) { return "about " + query, nil })
	// Search runs all queries in parallel.
	Search = sdk.NewWorkflow("agent.search", func(queries sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.Each(queries, LookUp) })
	// Allowed says whether the agent may run costly queries.
	Allowed = sdk.NewSignal[bool]("allowed")
)

// Agent thinks and searches until it has an answer.
var Agent = durable.Define("agent", func(ctx context.Context, q Question) (string, error) {
	for {
		thought, err := durable.Step(ctx, "think", q.Think) // runs here; its result is recorded
		if err != nil || thought.Answer != "" {
			return thought.Answer, err
		}
		if thought.Costly {
			if ok, _ := durable.Receive(ctx, Allowed, 24*time.Hour); !ok {
				return "declined", nil
			}
		}
		found, err := durable.Call(ctx, Search, thought.Queries) // a graph, on any workers
		if err != nil {
			return "", err
		}
		q.Notes = append(q.Notes, found...)
	}
})
