package flows

import (
	"context"
	"strings"

	"github.com/fanfold/fanfold/sdk"
)

// Page is an incoming document.
type Page struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Class is the result of classifying a document.
type Class struct {
	Kind  string `json:"kind"`
	Known bool   `json:"known"` // the sender has written before
}

// Classify determines the kind of a document.
var Classify = sdk.NewTask("document.classify", func(_ context.Context, p Page) (Class, error) {
	for _, kind := range []string{"invoice", "contract"} {
		if strings.Contains(strings.ToLower(p.Text), kind) {
			return Class{Kind: kind, Known: strings.Contains(p.Text, "@")}, nil
		}
	}
	return Class{Kind: "letter"}, nil
})

// Book, Sign, File and Greet are the branches.
var (
	Book  = sdk.NewTask("document.book", func(_ context.Context, p Page) (string, error) { return "booked " + p.Name, nil })
	Sign  = sdk.NewTask("document.sign", func(_ context.Context, p Page) (string, error) { return "signed " + p.Name, nil })
	File  = sdk.NewTask("document.file", func(_ context.Context, p Page) (string, error) { return "filed " + p.Name, nil })
	Greet = sdk.NewTask("document.greet", func(_ context.Context, p Page) (string, error) { return "greeted the sender", nil })
)

// Handled is the result of processing a document.
type Handled struct {
	Done     string  `json:"done"`
	Greeting *string `json:"greeting"` // nil for unknown senders
}

// Document routes a document by its kind, and greets known senders.
var Document = sdk.NewWorkflow("document", func(page sdk.Ref[Page]) sdk.Ref[Handled] {
	class := sdk.Then(page, Classify)
	kind := sdk.Pick(class, func(c *Class) *string { return &c.Kind })
	known := sdk.Pick(class, func(c *Class) *bool { return &c.Known })
	done := sdk.Switch(kind, page, File, sdk.On("invoice", Book), sdk.On("contract", Sign))
	greeting := sdk.When(known, page, Greet)
	return sdk.Join(
		sdk.Into(done, func(h *Handled) *string { return &h.Done }),
		sdk.Into(greeting, func(h *Handled) **string { return &h.Greeting }))
})
