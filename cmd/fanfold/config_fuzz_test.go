package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/runcmd"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzReadSettings checks that a configuration file is either rejected with its name, or yields
// each key once, with a value and a line number.
func FuzzReadSettings(f *testing.F) {
	path := filepath.Join(f.TempDir(), "fanfold.yaml")
	testrun.FuzzBatch{Mutations: 1000, Seeds: testrun.FuzzSeeds(
		"# a node\nid: n1\ndata: \"/var/lib/fanfold\"\npeers:\n  - n1=a:7401/a:7400\n  - n2=b:7401/b:7400\n",
		`{"id": "n1", "peers": ["a", "b"], "ie": true}`,
		"---\napi: &here a:7400\njoin: [*here, b]\ndata: |\n  text\n",
	)}.Fuzz(f, func(t *testing.T, content []byte) {
		testrun.WriteFuzzFile(t, path, content)
		all, err := runcmd.ReadSettings(path)
		if err != nil && !strings.Contains(err.Error(), path) {
			t.Fatal(err)
		}
		var lists map[string][]string // as parsed by the YAML library, without the values that are not lists
		_ = yaml.Unmarshal(content, &lists)
		seen := map[string]bool{}
		for _, s := range all {
			missing := slices.ContainsFunc(lists[s.Name],
				func(item string) bool { return !strings.Contains(s.Value, item) })
			if seen[s.Name] || s.Value == "" || missing || !strings.HasPrefix(s.From, path+":") {
				t.Fatalf("%+v; the library reads %q", all, lists)
			}
			seen[s.Name] = true
		}
	})
}
