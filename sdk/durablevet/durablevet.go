// Package durablevet is a static check that durable functions are deterministic.
//
// Most applications run it as a command:
//
//	go mod edit -tool=github.com/fanfold/fanfold/cmd/durablevet
//	go mod tidy
//	go tool durablevet ./...
//
// Import this package only to load the check into another driver, such as golangci-lint. The rules
// are in docs/reference/functions.md.
package durablevet

import (
	"golang.org/x/tools/go/analysis"

	"github.com/fanfold/fanfold/sdk/durablevet/internal/determinism"
)

// Analyzer reports code in durable functions that behaves differently in a replay. It follows calls
// into other packages through facts, so its driver must also run it on dependencies.
var Analyzer = &analysis.Analyzer{
	Name: "durablevet",
	Doc: `report code in durable functions that behaves differently in a replay

Outside its steps, a durable function must not use the clock, timers, random
values, the environment, I/O, a select, or the order of a map. It must not read
a variable that a step has assigned, or wait under a context's deadline. It must
not defer an operation, or call one inside a step, on another goroutine or in a
plain task.

To silence a report, write "//durablevet:ignore REASON" at the end of its line,
or alone on the line above.`,
	Run:       determinism.Run,
	FactTypes: determinism.FactTypes(),
}
