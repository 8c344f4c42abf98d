package workflowmodel_test

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var restoreFaults = flag.Bool("faults", false,
	"build the state machine with each fault of testdata/faults, and expect TestHistories to fail")

// TestFaults shows that the nightly run notices faults that the state machine once had. A fault is a
// txtar archive of pairs: a part named after a source file with a text that occurs there once, and
// a part named "with" that replaces it. Without -faults it only checks that the texts are there.
func TestFaults(t *testing.T) {
	root := must(filepath.Abs("../../.."))
	faults := must(filepath.Glob("testdata/faults/*.txt"))
	if len(faults) == 0 {
		t.Fatal("testdata/faults is empty")
	}
	for _, name := range faults {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txt"), func(t *testing.T) {
			dir, overlay := t.TempDir(), map[string]string{}
			for parts := must(txtar.ParseFile(name)).Files; len(parts) > 0; parts = parts[2:] {
				file := filepath.Join(root, parts[0].Name)
				from, changed := overlay[file]
				if !changed {
					from, overlay[file] = file, filepath.Join(dir, strings.ReplaceAll(parts[0].Name, "/", "-"))
				}
				source, text := string(must(os.ReadFile(from))), strings.TrimSuffix(string(parts[0].Data), "\n")
				if n := strings.Count(source, text); n != 1 {
					t.Fatalf("%s has this text %d times, want once:\n%s", parts[0].Name, n, text)
				}
				source = strings.Replace(source, text, strings.TrimSuffix(string(parts[1].Data), "\n"), 1)
				check(os.WriteFile(overlay[file], []byte(source), 0o644))
			}
			if !*restoreFaults {
				return
			}
			list := filepath.Join(dir, "overlay.json")
			check(os.WriteFile(list, encode(map[string]any{"Replace": overlay}), 0o644))
			cmd := exec.Command("go", "test", "-overlay", list, "-count=1", "-run", "^TestHistories$", ".")
			cmd.Env = append(child.BuildEnv(), "FANFOLD_TEST_NIGHTLY=1")
			out, _ := cmd.CombinedOutput()
			if !strings.Contains(string(out), saveScript) {
				t.Fatalf("the nightly run found no difference:\n%s", out)
			}
			t.Logf("%s", out)
		})
	}
}
