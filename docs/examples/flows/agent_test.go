//go:build full

package flows

import (
	"context"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestAgent(t *testing.T) {
	defer func(model func(context.Context, Question) (Thought, error)) { Model = model }(Model)
	free := Model
	Model = func(ctx context.Context, q Question) (Thought, error) {
		thought, err := free(ctx, q)
		thought.Costly = true
		return thought, err
	}
	q := Question{Text: "owls"}
	if got := sdktest.Run(t, Agent, q, sdktest.Register(Search)); got != "declined" {
		t.Errorf("after a day without an answer: %q", got)
	}
	defer func(send func(context.Context, string, string, string) error) { SendMail = send }(SendMail)
	SendMail = func(ctx context.Context, _, _, url string) error {
		return sdktest.Answer(ctx, sdk.ClientOf(ctx), url, "Yes")
	}
	if got := sdktest.Run(t, Agent, q, sdktest.Register(Search)); got != "about owls" {
		t.Errorf("with permission: %q", got)
	}
}
