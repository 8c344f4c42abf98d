//go:build full

package faultclient_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// marks are strings that only fault injection puts into a binary: function names, which Go keeps
// for stack traces even in a stripped binary, error messages, and the help of a flag.
var marks = []string{
	"jepsen-lite/internal/inject.(*Faults)", "jepsen-lite/internal/inject.(*logStore)", "jepsen-lite/internal/inject.(*conn)",
	"chaos: injected disk failure", "chaos: injected full disk",
	"chaos: a planted panic",
	"address on which to accept fault commands",
}

// A release binary contains no fault injection, and one built with the chaos tag does. The default
// run builds only the release of fanfold; TestRelease_DoesNotImportFaults covers all combinations.
func TestRelease_HasNoFaults(t *testing.T) {
	for _, c := range []struct{ program, tags string }{{"cmd/fanfold", ""}, {"jepsen-lite", ""}, {"jepsen-lite", "chaos"}} {
		t.Run(c.program+" "+c.tags, func(t *testing.T) {
			if c.program != "cmd/fanfold" && !testrun.Nightly() {
				t.Skip("set FANFOLD_TEST_NIGHTLY to build this binary")
			}
			t.Parallel()
			binary := filepath.Join(t.TempDir(), "binary")
			args := append([]string{"build"}, child.BuildFlags(child.BuildTags(c.tags == "chaos"))...)
			inRepository(t, append(args, "-ldflags=-s -w", "-o", binary, "./"+c.program)...)
			content, err := os.ReadFile(binary)
			if err != nil {
				t.Fatal(err)
			}
			for _, mark := range marks {
				if has := bytes.Contains(content, []byte(mark)); has != (c.tags != "") {
					t.Errorf("built with the tags %q, %s contains %q: %t", c.tags, c.program, mark, has)
				}
			}
		})
	}
}

// A program imports the fault injection packages only with the chaos tag.
func TestRelease_DoesNotImportFaults(t *testing.T) {
	for _, program := range []string{"cmd/fanfold", "jepsen-lite"} {
		for _, tags := range []string{"", "chaos"} {
			packages := inRepository(t, "list", "-tags", tags, "-deps", "./"+program)
			for _, faults := range []string{"jepsen-lite/internal/inject", "pebble/v2/vfs/errorfs"} {
				if has := strings.Contains(packages, faults+"\n"); has != (tags == "chaos") {
					t.Errorf("with the tags %q, %s is made with the package %s: %t", tags, program, faults, has)
				}
			}
		}
	}
}

func inRepository(t *testing.T, arguments ...string) string {
	t.Helper()
	command := exec.Command("go", arguments...)
	command.Dir = filepath.Join("..", "..", "..")
	command.Env = child.BuildEnv()
	var errOut bytes.Buffer
	command.Stderr = &errOut
	out, err := command.Output()
	if err != nil {
		t.Fatalf("go %v: %v\n%s", arguments, err, errOut.String())
	}
	return string(out)
}
