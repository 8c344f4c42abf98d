package app

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The upgrade from release 0.9 turns New into Define, and deletes the calls of Compensate. Releases
// record their data with original.go.txt in place of this file.

var lenient = durable.Define[string, string]

func compensate(context.Context, string, *sdk.Task[string, string], string) {}
