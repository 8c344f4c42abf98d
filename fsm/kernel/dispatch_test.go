package kernel_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestDispatch_DoesNotReferToJobs(t *testing.T) {
	forbidden := []string{"Tx", "Machine", "Job", "Task", "StepPlan", "features"}
	files, err := filepath.Glob("dispatch*.go")
	files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	positions := token.NewFileSet()
	for _, name := range files {
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if id, ok := n.(*ast.Ident); ok && slices.Contains(forbidden, id.Name) {
				t.Errorf("%s refers to %s: extend jobLifecycle instead", positions.Position(id.Pos()), id.Name)
			}
			return true
		})
	}
}
