package checks_test

import (
	"regexp"
	"strings"
	"testing"
)

// buildTags is the flag that all Go commands of the README share.
const buildTags = "-tags pebblegozstd"

// testCommand is the README's command for the tests, and the last command of CI.
const testCommand = "go test " + buildTags + " -vet=off ./..."

func TestCI_EndsWithTheReadmesTestCommand(t *testing.T) {
	script := strings.TrimSpace(read(t, "../.ci/run"))
	if !strings.HasSuffix(script, "\n"+testCommand) {
		t.Errorf(".ci/run does not end with %q", testCommand)
	}
	if !strings.Contains(read(t, "../README.md"), "\n    "+testCommand) {
		t.Errorf("README.md does not name %q", testCommand)
	}
}

// A command with other tags would compile everything that depends on Pebble again.
func TestReadme_CommandsShareTheirTags(t *testing.T) {
	commands := append(block(t, "../README.md", "go run"), block(t, "quickstart.md", "go install")[0])
	for _, command := range commands {
		if !strings.Contains(command, " "+buildTags+" ") {
			t.Errorf("%q lacks %s", command, buildTags)
		}
	}
}

// Generated code must match the version of the library that it runs with.
func TestCI_GeneratorsHaveTheVersionsOfTheLibraries(t *testing.T) {
	for _, module := range []string{"google.golang.org/protobuf", "connectrpc.com/connect"} {
		version := regexp.MustCompile(`\s` + regexp.QuoteMeta(module) + ` (v\S+)`)
		ours := version.FindStringSubmatch(read(t, "../go.mod"))
		tools := version.FindStringSubmatch(read(t, "../.ci/tools/go.mod"))
		if ours == nil || tools == nil || ours[1] != tools[1] {
			t.Errorf("%s is %v in go.mod and %v in .ci/tools/go.mod", module, ours, tools)
		}
	}
}
