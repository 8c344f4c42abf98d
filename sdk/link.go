package sdk

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Link describes an approval link: a web page that asks one person a question, with a button for
// each answer.
type Link[T any] struct {
	For     string      // the person who answers; becomes Received.By
	Asks    string      // the question; no Codec encodes it. Default: the signal's name
	Answers []Answer[T] // 1 to 20
	// Within is how long the link is valid. It also expires when the job finishes. Default: a week.
	Within time.Duration
	// At is the public base URL of a node or proxy, such as https://jobs.example.org.
	// Default: the client's first address.
	At string
}

// Answer is a button of a [Link], and the signal value that it sends.
type Answer[T any] struct {
	Label string
	Value T
}

// Link creates an approval link: a URL with which one person can send the signal to a job, once,
// without a token. Anyone who has the URL can answer. Opening it changes nothing, so it is safe to
// send by email.
//
//	url, err := Approved.Link(ctx, client, job.ID(), sdk.Link[bool]{
//		For:     "ann",
//		Answers: []sdk.Answer[bool]{{Label: "Approve", Value: true}, {Label: "Reject"}},
//	})
func (s *Signal[T]) Link(ctx context.Context, c *Client, job string, l Link[T]) (address string, err error) {
	untyped := Link[any]{For: l.For, Asks: l.Asks, Within: l.Within, At: l.At}
	for _, a := range l.Answers {
		untyped.Answers = append(untyped.Answers, Answer[any]{a.Label, a.Value})
	}
	return c.createLink(ctx, s.name, job, (*T)(nil), &untyped)
}

func (c *Client) createLink(ctx context.Context, signal, job string, typ any, l *Link[any]) (address string, err error) {
	wrong := func(err error) (string, error) { return "", fmt.Errorf("sdk: link for signal %s: %w", signal, err) }
	path, sum := wire.NewAnswer(job)
	address, err = wire.AnswerURL(cmp.Or(l.At, c.firstURL), path)
	if err != nil {
		return wrong(fmt.Errorf("At: %w", err))
	}
	q := &apiv1.CreateLinkRequest{
		Name: signal, Namespace: c.cfg.Namespace, Id: job,
		Person: l.For, Asks: l.Asks, WithinMs: milliseconds(l.Within), Sha256: sum,
	}
	for _, a := range l.Answers {
		doc, err := c.document(pointee(typ), a.Value)
		if err != nil {
			return wrong(err)
		}
		q.Answers = append(q.Answers, &apiv1.Answer{Label: a.Label, Value: doc})
	}
	err = c.mutate(ctx, "link for signal "+signal, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.CreateLink(ctx, connect.NewRequest(q))
		return err
	}, nil)
	if err != nil {
		return "", err
	}
	return address, nil
}
