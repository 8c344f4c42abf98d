package store

import "context"

// Upload is a file whose writer has begun to store it, and has neither committed nor aborted it.
type Upload struct{ Name, ID string }

// Withdrawer is a Store in which one process can abort the uploads of another. A writer that has
// stored nothing before its Commit has no Upload.
type Withdrawer interface {
	// Uploads returns the open uploads.
	Uploads(ctx context.Context) ([]Upload, error)
	// Withdraw makes the Commit of an upload fail, even one that is already on its way. An upload
	// that has ended is not an error.
	Withdraw(ctx context.Context, upload Upload) error
}

type unansweredKey struct{}

// OnUnanswered returns a context that calls report when a write or deletion was sent and got no
// answer. That request may still take effect, also after its repetition has succeeded.
func OnUnanswered(ctx context.Context, report func()) context.Context {
	return context.WithValue(ctx, unansweredKey{}, report)
}

// ReportUnanswered calls the function of OnUnanswered, if the context has one.
func ReportUnanswered(ctx context.Context) {
	if report, ok := ctx.Value(unansweredKey{}).(func()); ok {
		report()
	}
}
