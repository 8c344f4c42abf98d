//go:build full

package durablevet_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"

	"github.com/fanfold/fanfold/sdk/durablevet"
)

// The packages use the real SDK, so a renamed operation fails this test. One run takes them all,
// because most of its time goes into type-checking the SDK's dependencies.
func TestAnalyzer_ReportsExactlyTheMarkedLines(t *testing.T) {
	// analysistest downloads nothing, and a workspace needs more go.mod files than the test's own build.
	download := exec.CommandContext(t.Context(), "go", "list", "-deps", "./...")
	download.Dir = analysistest.TestData()
	download.Env = append(download.Environ(), "GOWORK="+filepath.Join(download.Dir, "go.work"))
	if out, err := download.CombinedOutput(); err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	analysistest.Run(t, analysistest.TestData(), durablevet.Analyzer,
		"app/mistakes", "app/hazards", "app/calls", "app/variables", "app/maporder", "app/iterators",
		"app/misuse", "app/silent")
}
