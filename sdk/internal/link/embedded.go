package link

import (
	"context"
	"log/slog"
	"net/http"
)

// EmbeddedLabel marks the workers that share a process with their node.
const EmbeddedLabel = "fanfold.embedded"

// Supervisor runs an *sdk.Worker by calling run.
type Supervisor func(ctx context.Context, worker any, run func(context.Context) error) error

// Package sdk sets these.
var (
	// Supervise puts the future workers of an *sdk.Client under a supervisor.
	Supervise func(client any, s Supervisor)
	// HTTPClient returns the HTTP client of an *sdk.Client, which may be changed before its first call.
	HTTPClient func(client any) *http.Client
	// DefaultLogger returns the logger for a configuration that has none.
	DefaultLogger func() *slog.Logger
)
