package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Article is what an author submits.
type Article struct{ Author, Title, Text string }

// Status is what the author sees of it.
type Status struct{ Author, Text string }

const (
	editor = "editor"
	week   = 7 * 24 * time.Hour
)

var (
	Review   = durable.Declare[Article, string]("review")
	Progress = sdk.NewView[Status]("progress")
	Digest   = sdk.Declare[struct{}, string]("digest")
)

func (s *service) review(ctx context.Context, a Article) (string, error) {
	words, err := durable.Step(ctx, "check", a.check)
	if err != nil {
		return "", err
	}
	question := s.ask(ctx, a, words)
	a.show(ctx, "Waiting for the editor")

	outcome := "Rejected"
	switch answer, err := question.Get(ctx); {
	case errors.Is(err, durable.ErrTimeout):
		outcome = "Expired"
	case err != nil:
		return "", err
	case answer.Value:
		outcome = "Accepted"
	}
	return durable.Step(ctx, "notify", func(ctx context.Context) (string, error) {
		text := outcome + " on " + time.Now().UTC().Format(time.DateOnly)
		// No later status replaces this one, so the step runs again unless it is published.
		if err := Progress.Publish(ctx, Status{Author: a.Author, Text: text}); err != nil {
			return "", err
		}
		_, err := s.mail.send(sdk.Key(ctx), a.Author, outcome+": "+a.Title, text)
		return text, err
	})
}

// check counts the words. Its pauses stand in for slow work.
func (a Article) check(ctx context.Context) (words int, err error) {
	lines := strings.Split(a.Text, "\n")
	for i, line := range lines {
		a.show(ctx, fmt.Sprintf("Checking line %d of %d", i+1, len(lines)))
		words += len(strings.Fields(line))
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
	return words, nil
}

func (a Article) show(ctx context.Context, text string) {
	_ = Progress.Publish(ctx, Status{Author: a.Author, Text: text}) // a later status replaces a lost one
}

func (s *service) ask(ctx context.Context, a Article, words int) *durable.Question[bool] {
	return durable.Ask(ctx, "accept", sdk.Link[bool]{
		At:      s.url + "/fanfold",
		For:     editor,
		Asks:    fmt.Sprintf("Accept %s by %s (%d words)?", a.Title, a.Author, words),
		Answers: []sdk.Answer[bool]{{Label: "Accept", Value: true}, {Label: "Reject"}},
		Within:  week,
	}, func(ctx context.Context, link string) error {
		_, err := s.mail.send(sdk.Key(ctx), editor, "Review: "+a.Title, link+"\n\n"+a.Text)
		return err
	})
}

func schedule(ctx context.Context, client *sdk.Client) error {
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // outlasts an outage of the cluster
	defer cancel()
	return Digest.Schedule(ctx, client, struct{}{}, sdk.Schedule{Name: "digest", Cron: "0 7 * * *"})
}

// digest tells the editor how many reviews are open.
func (s *service) digest(ctx context.Context, _ struct{}) (mailID string, err error) {
	open := 0
	for _, err := range sdk.ClientOf(ctx).List(ctx, sdk.JobFilter{Task: Review.Name(), State: sdk.Running}) {
		if err != nil {
			return "", err
		}
		open++
	}
	subject := "Digest of " + sdk.Info(ctx).Tick.UTC().Format(time.DateOnly)
	return s.mail.send(sdk.Key(ctx), editor, subject, fmt.Sprint("Open reviews: ", open))
}
