//go:build full

package checks_test

import (
	"bytes"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// exampleProgram returns the program that the documentation shows for a name, such as "Job.Await",
// and the output that `go test` expects of it.
func exampleProgram(t *testing.T, dir, name string) (program []byte, expected string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(repository, dir, "example*_test.go"))
	set := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(set, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, example := range doc.Examples(file) {
			if example.Name != strings.ReplaceAll(name, ".", "_") {
				continue
			}
			if example.Play == nil {
				t.Fatalf("Example%s is not a complete program: it uses a name from outside %s", example.Name, path)
			}
			var source bytes.Buffer
			if err := format.Node(&source, set, example.Play); err != nil {
				t.Fatal(err)
			}
			return source.Bytes(), example.Output
		}
	}
	t.Fatalf("%s has no example for %q", dir, name)
	return nil, ""
}

// startingNames returns the names that the SDK's package comment lists under "Start here".
func startingNames(t *testing.T) (names []string) {
	t.Helper()
	_, text, _ := strings.Cut(read(t, "../sdk/doc.go"), "// # Start here")
	text, _, _ = strings.Cut(text, "// # ")
	for _, match := range regexp.MustCompile(`\[([A-Z][\w.]*)\]`).FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	if len(names) < 10 {
		t.Fatalf("sdk/doc.go has only these starting names: %v", names)
	}
	return names
}

func TestExamples_OfStartingNamesAreCompletePrograms(t *testing.T) {
	testOnlyImport := regexp.MustCompile(`".*/(internal/.*|sdktest)"`)
	for dir, names := range map[string][]string{
		"sdk":          append(startingNames(t), ""), // "" is the package's example
		"sdk/data":     {"MapReduce"},
		"sdk/durable":  {"Define"},
		"sdk/embedded": {"Open"},
	} {
		for _, name := range names {
			t.Run(dir+"."+name, func(t *testing.T) {
				program, expected := exampleProgram(t, dir, name)
				if path := testOnlyImport.Find(program); path != nil {
					t.Errorf("an application would not import %s", path)
				}
				if expected == "" && name != "NewClient" { // the next test runs that one
					t.Error("the example has no Output comment, so it never runs")
				}
			})
		}
	}
}

// The example of NewClient needs a server, so `go test ./sdk` only compiles it.
func TestExamples_NewClientRunsAgainstANode(t *testing.T) {
	t.Parallel()
	program, _ := exampleProgram(t, "sdk", "NewClient")
	file := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(file, program, 0o644); err != nil {
		t.Fatal(err)
	}
	env := append(child.BuildEnv(), "FANFOLD_ADDR="+node(t))
	if got := output(t, repository, env, "go", "run", file); !strings.Contains(got, "Hello, Ann\n") {
		t.Errorf("the example printed %q", got)
	}
}
