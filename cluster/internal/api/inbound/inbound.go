// Package inbound serves the requests that reach a node without a token: incoming webhooks, which
// are signed, and approval pages, whose URL is the credential.
//
// Anyone can send such a request, so the number, size and duration of those in progress are
// limited. Their senders may never retry, so a node waits a few seconds for a leader before it
// fails one. A follower forwards a request at most once, and success is reported only after the
// commit.
package inbound

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Config is what the handlers need from the API server. All fields are required.
type Config struct {
	Node   Node
	Client *http.Client // forwards requests to the leader
	Logger *slog.Logger
	Now    func() time.Time // the wall clock for signatures and the expiry of links

	// ErrorInfo converts an error to its API form.
	ErrorInfo func(error) *apiv1.ErrorInfo
	// Stopping returns, for a request's context, a channel that is closed when the node shuts down.
	Stopping func(context.Context) <-chan struct{}
}

// Node is what the handlers need from their node; see api.Host.
type Node interface {
	Machine() *fsm.Machine
	Leading() (*engine.Engine, bool)
	LeaderAPI() (address string, known bool)
}
