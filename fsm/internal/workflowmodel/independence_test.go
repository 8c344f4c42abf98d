package workflowmodel_test

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// A model that called the code under test would repeat its faults.
func TestModel_UsesOnlyTheDataTypesOfDag(t *testing.T) {
	const dag = "github.com/fanfold/fanfold/dag"
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", ".")
	list.Env = child.BuildEnv()
	listed, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(listed)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
		if strings.HasPrefix(path, "github.com/") && !slices.Contains([]string{dag, dag + "/portable"}, path) && !strings.HasSuffix(path, "/workflowmodel") {
			t.Errorf("the model depends on %s", path)
		}
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range must(filepath.Glob("*.go")) {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, must(parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)))
		}
	}
	config := types.Config{
		Importer: importer.ForCompiler(fset, "gc",
			func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }),
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	if _, err := config.Check("model", fset, files, info); err != nil {
		t.Fatal(err)
	}
	uses := 0
	for id, object := range info.Uses {
		if object.Pkg() != nil && object.Pkg().Path() == dag {
			uses++
			if isFunc(object) {
				t.Errorf("%s: the model calls %s", fset.Position(id.Pos()), object)
			}
		}
	}
	if uses == 0 {
		t.Error("the test found no use of package dag")
	}
}

func isFunc(object types.Object) bool {
	_, is := object.Type().Underlying().(*types.Signature)
	return is
}
