package replay

import (
	"context"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// DryRun makes Run replay a journal without effects. The assignment must have all entries, with their
// values. Where a worker would run a step or write, the outcome is Suspended.
type DryRun struct {
	// ReadInput replaces Host.ReadInput.
	ReadInput func(job string) ([]byte, error)
	// ReadReceipt returns what apiv1.JournalRef.Receipt names. It is nil without a cluster.
	ReadReceipt func(name string) ([]byte, error)
	// Deviation is set if a function that is not strict departs from the journal.
	Deviation atomic.Pointer[HeldError]
	// Loss is set if a recorded value would be lost; see CheckFields.
	Loss atomic.Pointer[HeldError]
}

type dryRunKey struct{}

// WithDryRun returns the context of an attempt that is a dry run.
func WithDryRun(ctx context.Context, d *DryRun) context.Context {
	return context.WithValue(ctx, dryRunKey{}, d)
}

func dryRunOf(ctx context.Context) *DryRun {
	d, _ := ctx.Value(dryRunKey{}).(*DryRun)
	return d
}

// IsDry reports whether ctx belongs to a dry run.
func IsDry(ctx context.Context) bool { return dryRunOf(ctx) != nil }

func (x *Execution) stopIfDry() {
	if x.dry != nil {
		x.halt(Outcome{Suspended: true})
	}
}

type observerKey struct{}

// WithObserver returns the context of an attempt that calls observe when a run of a strict function
// has returned, and its journal is complete. For continue-as-new, the result is the next input.
func WithObserver(ctx context.Context, observe func(Outcome)) context.Context {
	return context.WithValue(ctx, observerKey{}, observe)
}

// Function runs one attempt of a durable function, in a dry run.
type Function func(ctx context.Context, task *apiv1.Assignment) Outcome
