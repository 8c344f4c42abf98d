// Package linked holds package sdk's implementations of the interfaces that package link documents.
package linked

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/link"
)

type implementations = link.SDK[*sdk.Client, *sdk.Worker, sdk.Registrable, sdk.Callee, sdk.SubmitOption, sdk.AnyOption]

// The compiler checks both sides against the interfaces. Only the type arguments are compared here,
// when the program starts. Package sdk is imported, so it has been initialized.
var all = link.Registered.(implementations)

// The implementations of [link.Clients], [link.Workers] and [link.Functions].
var (
	Clients   = all.Clients
	Workers   = all.Workers
	Functions = all.Functions
)

// SetData makes package sdk call d. It must be called during initialization.
func SetData(d link.Data[*sdk.Client]) { all.SetData(d) }

// ExportSteps adds the steps that export a table to a workflow.
type ExportSteps[Table, File any] = func(
	name, layout string, copySlow bool,
	table sdk.Ref[Table], folder, probe sdk.Ref[string], earlier sdk.Ref[[]string],
) sdk.Ref[[]File]

// StreamingExport is the ExportSteps that package data provides for package streamexport. Its type
// arguments are those of package data, which imports this one.
var StreamingExport any

// RemoveSuccess is set by package data, for package streamexport.
var RemoveSuccess func(ctx context.Context, folder string) error

// SkipInvariantChecks makes package sdktest start nodes that do not check their whole state after
// each log entry. Our own tests of large states set it.
var SkipInvariantChecks bool
