package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const modulePrefix = "github.com/fanfold/fanfold/"

// maxImportable limits the libraries outside internal/, so that the tree shows what is public.
const maxImportable = 50

// applicationPackages are the packages that applications import.
var applicationPackages = []string{
	"sdk", "sdk/data", "sdk/data/parquet", "sdk/data/s3", "sdk/durable", "sdk/embedded",
	"sdk/otel", "sdk/outbox", "sdk/sdktest", "sdk/webhook",
}

// supportedPackages adds graphs, the generated API, whose stubs sdk.Client.Call passes to users,
// and the analyzer that linters load.
var supportedPackages = append(
	[]string{"dag", "sdk/api/v1", "sdk/api/v1/apiv1connect", "sdk/durablevet"}, applicationPackages...)

// packageLabels classifies the packages that are not supported. The first directory that is or
// contains a package decides.
var packageLabels = []struct {
	label string
	dirs  []string
}{
	{label: "test tooling", dirs: []string{"jepsen-lite", "fsm/fsmtest"}},
	{label: "SDK plumbing", dirs: []string{"sdk/api", "sdk/sdktest/pipenet"}},
	{label: "server internals", dirs: []string{"cluster", "engine", "fsm", "dag/portable", "dag/subcode", "dag/wording"}},
	{label: "example", dirs: []string{"docs/examples"}},
}

func labelOf(pkg string) string {
	for _, class := range packageLabels {
		for _, dir := range class.dirs {
			if strings.HasPrefix(pkg+"/", dir+"/") {
				return class.label
			}
		}
	}
	return ""
}

// A listing of the module shows only the first sentence of each package's comment, so that is where
// a reader must learn that a package is not for applications.
func TestPackages_FirstSentenceSaysWhatIsNotSupported(t *testing.T) {
	t.Parallel()
	const format = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Name}} {{.Doc}}{{end}}`
	list := exec.Command("go", "list", "-find", "-f", format, "./...")
	list.Env = child.BuildEnv()
	list.Dir = "../.."
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	supported, importable := 0, 0
	for line := range strings.Lines(string(out)) {
		pkg, rest, _ := strings.Cut(strings.TrimPrefix(line, modulePrefix), " ")
		name, sentence, _ := strings.Cut(strings.TrimSpace(rest), " ")
		start := "Package " + name + " "
		if strings.Contains(pkg+"/", "/internal/") {
			continue
		}
		importable++
		switch label := labelOf(pkg); {
		case slices.Contains(supportedPackages, pkg):
			supported++
			if !strings.HasPrefix(sentence, start) || strings.HasPrefix(sentence, start+"(") {
				t.Errorf("%s is supported, and needs a comment without a label: %q", pkg, sentence)
			}
		case label == "":
			t.Errorf("%s: move it under internal/, or add it to packageLabels or applicationPackages", pkg)
		case !strings.HasPrefix(sentence, start+"("+label+") "):
			t.Errorf("%s: start its comment with \"%s(%s)\": %q", pkg, start, label, sentence)
		}
	}
	if importable > maxImportable {
		t.Errorf("%d libraries can be imported, want at most %d: move some under internal/", importable, maxImportable)
	}
	if supported != len(supportedPackages) {
		t.Errorf("found %d of the %d supported packages", supported, len(supportedPackages))
	}
}

func TestPackages_SDKCommentLinksToThoseForApplications(t *testing.T) {
	comment, err := os.ReadFile("../../sdk/doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range applicationPackages {
		if pkg != "sdk" && !strings.Contains(string(comment), "["+modulePrefix+pkg+"]") {
			t.Errorf("sdk/doc.go does not link to %s", pkg)
		}
	}
}

func TestPackages_ClusterCommentListsItsSubdirectories(t *testing.T) {
	comment, err := os.ReadFile("../../cluster/doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, parent := range []string{"", "internal/"} {
		entries, err := os.ReadDir("../../cluster/" + parent)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			if !entry.IsDir() || entry.Name() == "internal" || entry.Name() == "testdata" {
				continue
			}
			if dir := parent + entry.Name(); !strings.Contains(string(comment), "//\t"+dir+" ") {
				t.Errorf("cluster/doc.go does not list %s", dir)
			}
		}
	}
}
