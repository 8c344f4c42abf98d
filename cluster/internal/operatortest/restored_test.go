//go:build full

package operatortest

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var restoreFaults = flag.Bool("faults", false,
	"build the node with each fault of testdata/faults, and expect cluster.TestOperator to fail")

const repository = "../../.."

// TestFaults shows that the nightly seeds find faults that the node once had. Without -faults, it
// only checks that they can still be restored.
func TestFaults(t *testing.T) {
	for name, violation := range map[string]string{
		"silent_transfer": fmt.Sprintf(`%v|%v: "wait until n\d+ is a ready voter"`, ErrUnavailable, ErrStuck),
		"false_removal":   fmt.Sprintf(`%v: n\d+, with code 76`, ErrExit),
	} {
		t.Run(name, func(t *testing.T) {
			overlay, err := writeOverlay(t.TempDir(), filepath.Join("testdata", "faults", name+".txt"))
			if err != nil {
				t.Fatal(err)
			}
			if !*restoreFaults {
				return
			}
			cmd := exec.Command("go", "test", "-overlay", overlay, "./cluster", "-count=1", "-timeout=0",
				"-vet=off", "-failfast", "-run=^TestOperator$", "-operator.seeds=300")
			cmd.Dir = repository
			cmd.Env = child.BuildEnv()
			output, _ := cmd.CombinedOutput() // a failed build must not count, so the text decides
			t.Logf("%s", output)
			if !regexp.MustCompile(violation).Match(output) {
				t.Errorf("no seed has reported: %s", violation)
			}
		})
	}
}

// writeOverlay applies a patch to a copy in dir, and returns the file for `go test -overlay`. The
// patch is a txtar archive: a text that occurs once in the named source file, and its replacement.
func writeOverlay(dir, patch string) (string, error) {
	archive, err := txtar.ParseFile(patch)
	if err != nil {
		return "", err
	}
	original, err := filepath.Abs(filepath.Join(repository, archive.Files[0].Name))
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	text := string(archive.Files[0].Data)
	if count := strings.Count(string(source), text); count != 1 {
		return "", fmt.Errorf("%s has this text %d times, want once:\n%s", original, count, text)
	}
	patched := filepath.Join(dir, "patched.go")
	content := strings.Replace(string(source), text, string(archive.Files[1].Data), 1)
	if err := os.WriteFile(patched, []byte(content), 0o644); err != nil {
		return "", err
	}
	list, err := json.Marshal(map[string]any{"Replace": map[string]string{original: patched}})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o644)
}
