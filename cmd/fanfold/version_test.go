package main

import (
	"os"
	"strings"
	"testing"
)

func TestVersion_TheSDKsAndTheReleaseNotesAgree(t *testing.T) {
	number := strings.TrimPrefix(release, "v")
	for file, line := range map[string]string{
		"../../sdk/python/pyproject.toml":   `version = "` + number + `"`,
		"../../sdk/ruby/fanfold.gemspec":    `  spec.version = "` + number + `"`,
		"../../sdk/dotnet/Fanfold.csproj":   "    <Version>" + number + "</Version>",
		"../../sdk/typescript/package.json": `  "version": "` + number + `",`,
		"../../docs/release-notes.md":       "## " + number,
	} {
		if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("%s does not have the line %s (%v)", file, line, err)
		}
	}
}

func TestVersion_IsAReleaseNumber(t *testing.T) {
	for module, want := range map[string]string{
		"":                                     release,
		"(devel)":                              release,
		"v0.3.1":                               "v0.3.1",
		"v0.0.0-20261225201434-8a5b232c1d2e":   release + "+8a5b232",
		"v0.2.1-0.20261225201434-8a5b232c1d2e": release + "+8a5b232",
		"v0.0.0-20261225201434-8a5b232c1d2e+dirty": release + "+8a5b232.dirty",
	} {
		if got := releaseOf(module); got != want {
			t.Errorf("module version %q is reported as %q, want %q", module, got, want)
		}
	}
}
