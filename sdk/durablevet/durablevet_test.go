//go:build full

package durablevet_test

import (
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"

	"github.com/fanfold/fanfold/sdk/durablevet"
)

// The packages use the real SDK, so a renamed operation fails this test. One run takes them all,
// because most of its time goes into type-checking the SDK's dependencies.
func TestAnalyzer_ReportsExactlyTheMarkedLines(t *testing.T) {
	analysistest.Run(t, analysistest.TestData(), durablevet.Analyzer,
		"app/mistakes", "app/hazards", "app/calls", "app/variables", "app/maporder", "app/silent")
}
