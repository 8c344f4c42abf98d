package link

import (
	"context"
	"log/slog"
)

// EmbeddedLabel marks the workers that share a process with their node.
const EmbeddedLabel = "fanfold.embedded"

// Supervisor runs an *sdk.Worker by calling run.
type Supervisor func(ctx context.Context, worker any, run func(context.Context) error) error

// Package sdk sets these.
var (
	// Supervise puts the future workers of an *sdk.Client under a supervisor.
	Supervise func(client any, s Supervisor)
	// DefaultLogger returns the logger for a configuration that has none.
	DefaultLogger func() *slog.Logger
)
