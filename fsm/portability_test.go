package fsm_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notStored are the directories and files whose results never reach the replicated state.
var notStored = []string{
	"dag/portable/json.go", "dag/portable/text.go", "dag/portable/unicode15.go", "dag/wording", "fsm/fsmpb",
	"fsm/internal/view", "fsm/internal/workflowmodel", "fsm/internal/queuemodel", "fsm/internal/nodestats",
	"fsm/internal/diskreclaim", "fsm/internal/store/reclaim.go", "fsm/internal/kernel/stats.go",
	"fsm/internal/webhooks/check.go",
}

// harmless lists the uses that were checked, by file.
var harmless = map[string]string{
	"fsm/internal/dispatch/queue_settings.go": "float64",                     // for metrics
	"fsm/internal/cron/parse.go":              "strings.ToLower",             // a newer letter is invalid in either case
	"fsm/internal/schedules/location.go":      "time.LoadLocationFromTZData", // it clears the cache
	"fsm/internal/signals/link.go":            "unicode.IsControl",           // Unicode never adds one
	"fsm/internal/rarekeyindex/index.go":      "sort.Search",                 // it has one result, which only readers use
	"fsm/internal/store/rare_keys.go":         "sort.Search",                 // the same
}

var (
	// unportable matches the names whose results depend on the Go release or the processor. Some
	// processors fuse floating-point operations, and package sort leaves equal elements in any order.
	unportable = regexp.MustCompile(`^(float(32|64)|json\.(Marshal|MarshalIndent|NewEncoder)|(unicode|regexp|sort)\.\w+|` +
		`strconv\.(\w*Quote\w*|\w*Float|Is\w+)|(strings|bytes)\.(EqualFold|ToLower|ToUpper|ToTitle)|` +
		`time\.LoadLocation\w*)$`)
	quotingVerb = regexp.MustCompile(`%[-#.\d\[\]]*q`)
)

func TestPortability_StateMachineAvoidsUnportableCalls(t *testing.T) {
	checked := 0
	visit := func(path string, _ fs.DirEntry, err error) error {
		exempt := slices.ContainsFunc(slices.Concat(notReplicated, notStored), func(s string) bool { return strings.HasPrefix(path+"/", s+"/") })
		if err != nil || exempt || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		checked++
		for _, problem := range findUnportable(t, "../"+path, nil, harmless[path]) {
			t.Errorf("%s depends on the Go release or the processor: use integers or package dag/portable", problem)
		}
		return nil
	}
	for _, dir := range []string{"dag", "fsm"} {
		if err := fs.WalkDir(os.DirFS(".."), dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	if checked < 100 {
		t.Errorf("only %d files were checked", checked)
	}
}

func TestPortability_FindsViolations(t *testing.T) {
	for expr, want := range map[string]int{
		`fmt.Sprintf(t.StoredText("a", "b"+"%.80q"), s)`: 1, `json.Marshal(float64(n))`: 2, `unicode.IsLetter`: 1, `0.5`: 1,
		`portable.Sprintf("%q", s)`: 0, `fmt.Sprintf("%s", s)`: 0, `json.Valid(b)`: 0,
	} {
		if got := findUnportable(t, "p.go", "package p; var _ = "+expr, ""); len(got) != want {
			t.Errorf("%s gives %q, want %d problems", expr, got, want)
		}
	}
}

func findUnportable(t *testing.T, path string, source any, allowed string) (problems []string) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		var what string
		switch n := n.(type) {
		case *ast.Ident, *ast.SelectorExpr:
			what = unportable.FindString(types.ExprString(n.(ast.Expr)))
		case *ast.BasicLit:
			if n.Kind == token.FLOAT && strings.Contains(n.Value, ".") {
				what = n.Value
			}
		case *ast.CallExpr:
			if strings.HasPrefix(types.ExprString(n.Fun), "fmt.") {
				what = quotingVerb.FindString(types.ExprString(n))
			}
		}
		if what != "" && what != allowed {
			problems = append(problems, fmt.Sprintf("%s: %s", set.Position(n.Pos()), what))
		}
	}
	return problems
}
