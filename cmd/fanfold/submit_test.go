package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// A flag overrides the limit in the graph, even if its value is zero.
func TestSubmit_LimitsThatAreGivenWin(t *testing.T) {
	of := func(args ...string) string {
		b := dag.NewBuilder("g")
		b.Output(b.Task("t",
			dag.Step{
				Task: "t", Input: dag.Input(),
				Options: dag.Options{
					TimeoutMS: 5000, QueueWaitMS: 6000, Retry: dag.Retry{FirstMS: 7000, JitterPercent: 20},
				},
			}))
		g, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		var f cli.TimeFlags
		cmd := new(cobra.Command)
		f.Add(cmd)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		if g, err = f.Override(g); err != nil {
			t.Fatal(args, err)
		}
		text, err := json.Marshal(g.Steps[0].Options)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if diff := cmp.Diff(`{"timeout_ms":5000,"queue_wait_ms":6000,"retry":{"first_ms":7000,"jitter_percent":20}}`, of()); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(`{"retry":{"first_ms":1,"jitter_percent":-1}}`,
		of("--attempt-timeout", "0", "--queue-wait=0s", "--retry-first=0s", "--retry-jitter=0")); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(`{"timeout_ms":86400000,"queue_wait_ms":1,"retry":{"max_attempts":1,"first_ms":7000,"jitter_percent":-1}}`,
		of("--attempt-timeout", "1d", "--queue-wait=10us", "--attempts=1", "--retry-jitter=-1")); diff != "" {
		t.Error(diff)
	}
}

var (
	// submitOption matches an SDK function that returns an option of Submit.
	submitOption = regexp.MustCompile(`(?m)^func (\w+)\(.*\) (?:SubmitOption|AnyOption|PlainOption|JobOption)$`)
	submitRow    = regexp.MustCompile("(?m)^\\| (`[A-Z][^|]*`) \\| ([^|]*--[^|]*|in the graph) \\| `([a-z_:.]+)` \\|$")
	quoted       = regexp.MustCompile("`([^`]+)`")
)

// Every SDK function that returns an option of Submit must have a row in docs/reference/cli.md,
// whose flags and API field exist. Only a graph can give a task a compensation, so the option for
// that needs no flag.
func TestDocs_EveryOptionOfASubmissionHasFlagAndField(t *testing.T) {
	page, err := os.ReadFile(cliPage)
	if err != nil {
		t.Fatal(err)
	}
	surface, err := os.ReadFile("../../sdk/testdata/surface.txt")
	if err != nil {
		t.Fatal(err)
	}
	submit, _, err := newRoot(nil, nil, nil).Find([]string{"submit"})
	if err != nil {
		t.Fatal(err)
	}
	flags := submit.Flags()
	rows := map[string]bool{}
	for _, row := range submitRow.FindAllStringSubmatch(string(page), -1) {
		for _, m := range quoted.FindAllStringSubmatch(row[1], -1) {
			rows[m[1]] = true
		}
		for _, m := range quoted.FindAllStringSubmatch(row[2], -1) {
			if flags.Lookup(strings.TrimPrefix(m[1], "--")) == nil {
				t.Errorf("%s: submit has no flag %s", row[1], m[1])
			}
		}
		if !hasField(row[3]) {
			t.Errorf("%s: the API has no field %s", row[1], row[3])
		}
	}
	all := submitOption.FindAllStringSubmatch(string(surface), -1)
	if len(all) < 20 {
		t.Fatalf("%d options were found: the test has lost the surface", len(all))
	}
	for _, m := range all {
		if !rows[m[1]] {
			t.Errorf("sdk.%s goes with Submit and has no row in the table of %s", m[1], cliPage)
		}
	}
}

// hasField finds a field of Job, or, after "graph:", of the options of a step.
func hasField(path string) bool {
	if name, ok := strings.CutPrefix(path, "graph:"); ok {
		for f := range reflect.TypeFor[dag.Options]().Fields() {
			if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag == name {
				return true
			}
		}
		return false
	}
	m := new(apiv1.Job).ProtoReflect().Descriptor()
	for name := range strings.SplitSeq(path, ".") {
		f := m.Fields().ByName(protoreflect.Name(name))
		if f == nil {
			return false
		}
		m = f.Message()
	}
	return true
}

func TestReadInput_NamesTheLimitThatWasExceeded(t *testing.T) {
	huge := filepath.Join(t.TempDir(), "huge.json")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 640<<20); err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		"@" + huge: "is 671088640 bytes; the maximum for a job's input is 64 MiB",
		strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001): "nested too deeply: the maximum is 10000 levels",
	} {
		if _, err := new(cli.App).ReadInput(input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
