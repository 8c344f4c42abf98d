// Package webhook (server internals) forwards to package sdk/webhook, for programs that import its
// former path.
//
// Deprecated: import github.com/fanfold/fanfold/sdk/webhook.
package webhook

import (
	"net/http"
	"time"

	"github.com/fanfold/fanfold/sdk/webhook"
)

// See package sdk/webhook.
const (
	HeaderID        = webhook.HeaderID
	HeaderTimestamp = webhook.HeaderTimestamp
	HeaderSignature = webhook.HeaderSignature

	Standard = webhook.Standard
	GitHub   = webhook.GitHub
	Stripe   = webhook.Stripe
)

// See package sdk/webhook.
var (
	ErrIncomplete = webhook.ErrIncomplete
	ErrSignature  = webhook.ErrSignature
	ErrTime       = webhook.ErrTime
	ErrForbidden  = webhook.ErrForbidden
)

// See package sdk/webhook.
type (
	Guard   = webhook.Guard
	Message = webhook.Message
	Outcome = webhook.Outcome
	Sender  = webhook.Sender
)

// NewSecret is webhook.NewSecret of package sdk/webhook.
func NewSecret() (key []byte, text string) { return webhook.NewSecret() }

// ParseSecret is webhook.ParseSecret of package sdk/webhook.
func ParseSecret(scheme, text string) ([]byte, error) { return webhook.ParseSecret(scheme, text) }

// Path is webhook.Path of package sdk/webhook.
func Path(namespace, source string) string { return webhook.Path(namespace, source) }

// Sign is webhook.Sign of package sdk/webhook.
func Sign(h http.Header, secrets [][]byte, id string, at time.Time, body []byte) {
	webhook.Sign(h, secrets, id, at, body)
}

// Verify is webhook.Verify of package sdk/webhook.
func Verify(scheme string, h http.Header, body []byte, secrets [][]byte, now time.Time, tolerance time.Duration) (Message, error) {
	return webhook.Verify(scheme, h, body, secrets, now, tolerance)
}

// NewSender is webhook.NewSender of package sdk/webhook.
func NewSender(g *Guard, now func() time.Time) *Sender { return webhook.NewSender(g, now) }
