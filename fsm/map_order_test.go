package fsm_test

import (
	"bytes"
	"encoding/json"
	"fmt"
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

// orderMarker begins the comment that permits iteration over a map. It stands on the line of the
// iteration or in the comment that ends right above it, and is followed by the reason.
const orderMarker = "Order-independent:"

// notReplicated are the packages below fsm and dag whose code never applies a log entry.
var notReplicated = []string{"fsm/fsmtest", "fsm/internal/golden", "fsm/internal/samplecommands"}

// readOnlyTypes cannot write the state, so their methods may iterate in any order: views answer
// queries, and checkers verify invariants.
var readOnlyTypes = []string{"View", "Checker", "*Checker"}

// TestMapOrder_StateMachine rejects iteration over a Go map in the state machine. The order differs
// from process to process, so replicas diverge when it affects a write, an error text, or the point
// at which the work budget runs out.
func TestMapOrder_StateMachine(t *testing.T) {
	packages, imports := listPackages(t, "./...", "../dag/...")
	checked := 0
	for _, p := range packages {
		if p.DepOnly || slices.ContainsFunc(notReplicated,
			func(s string) bool { return strings.Contains(p.ImportPath+"/", "/"+s+"/") }) {
			continue
		}
		sources := make(map[string]any)
		for _, name := range p.GoFiles {
			sources[filepath.Join(p.Dir, name)] = nil
		}
		checked += len(sources)
		for _, problem := range checkMapOrder(t, imports, p.ImportPath, sources) {
			t.Error(problem)
		}
	}
	if checked < 100 {
		t.Errorf("only %d files were checked", checked)
	}
}

func TestMapOrder_FindsViolations(t *testing.T) {
	const header = `package p
import ("maps"; m2 "maps"; "reflect"; "slices"; "sync"; "google.golang.org/protobuf/proto")
var _, _, _, _, _ = maps.Clone[set], m2.Clone[set], slices.Clone[[]int], reflect.ValueOf, proto.Size
type set map[int]bool
func get() set { return nil }
func f[M ~map[int]int](m map[int]int, generic M, list []int, shared *sync.Map, msg proto.Message) {
`
	_, imports := listPackages(t, "maps", "reflect", "slices", "sync", "google.golang.org/protobuf/proto")
	const unordered = "has no defined order"
	for body, want := range map[string]string{
		"for k := range m { _ = k }":                                    "p.go:7: range over a map " + unordered,
		"for range m {}":                                                unordered,
		"for range get() {}":                                            unordered,
		"for range generic {}":                                          unordered,
		"for range maps.Keys(m) {}":                                     "maps.Keys " + unordered,
		"_ = slices.Collect(m2.Values(m))":                              "maps.Values " + unordered,
		"all := maps.All[set]; _ = all":                                 "maps.All " + unordered,
		"_ = reflect.ValueOf(m).MapKeys()":                              unordered,
		"shared.Range(nil)":                                             unordered,
		"proto.Marshal(msg)":                                            unordered,
		"for range m {} // Order-independent:":                          "needs a reason",
		"// Order-independent: a sum.\n\nfor range m {}":                unordered,
		"for range list {} // Order-independent: a sum.":                "marks no iteration",
		"for range m { // Order-independent: a sum.\nfor range m {}\n}": "p.go:8: range over a map",

		"}\ntype Tx set\nfunc (m Tx) f() { for range m {}": unordered,

		"}\ntype View set\nfunc (m View) f() { for range m {}": "",
		"for range list {}":               "",
		"_ = slices.Sorted(maps.Keys(m))": "",
		"_ = slices.SortedFunc(maps.Values(m), func(a, b int) int { return 0 })": "",
		"proto.MarshalOptions{Deterministic: true}.Marshal(msg)":                 "",
		"for range m {} // Order-independent: a sum.":                            "",
		"// Order-independent: a sum,\n// and sums commute.\nfor range m {}":     "",
	} {
		got := strings.Join(checkMapOrder(t, imports, "p", map[string]any{"p.go": header + body + "\n}"}), "\n")
		if (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("%s\n got %q\nwant %q", body, got, want)
		}
	}
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	DepOnly                 bool
}

// listPackages returns the packages with their dependencies, and an importer for all of them.
func listPackages(t *testing.T, patterns ...string) ([]listedPackage, types.Importer) {
	cmd := exec.CommandContext(t.Context(), "go", append([]string{
		"list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles,DepOnly",
	}, patterns...)...)
	cmd.Env, cmd.Stderr = child.BuildEnv(), t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var packages []listedPackage
	exports := make(map[string]string)
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		packages, exports[p.ImportPath] = append(packages, p), p.Export
	}
	return packages, importer.ForCompiler(token.NewFileSet(), "gc",
		func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

// checkMapOrder type-checks one package and returns its problems. sources maps file names to their
// text, or to nil for files on disk.
func checkMapOrder(t *testing.T, imports types.Importer, path string, sources map[string]any) (problems []string) {
	set := token.NewFileSet()
	var files []*ast.File
	for name, text := range sources {
		file, err := parser.ParseFile(set, name, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info := &types.Info{Types: make(map[ast.Expr]types.TypeAndValue), Uses: make(map[*ast.Ident]types.Object)}
	if _, err := (&types.Config{Importer: imports}).Check(path, set, files, info); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if ast.IsGenerated(file) { // encodes commands on the proposer, before they are in the log
			continue
		}
		report := func(line int, text string) {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", set.File(file.Pos()).Name(), line, text))
		}
		reasons, used := orderMarkers(set, file), make(map[int]bool)
		findUnordered(file, info, func(at token.Pos, what string) {
			line := set.Position(at).Line
			used[line] = true
			if reason, marked := reasons[line]; !marked {
				report(line, fmt.Sprintf("%s has no defined order: sort the keys, "+
					"or explain why that is safe with `// %s <reason>`", what, orderMarker))
			} else if reason == "" {
				report(line, "the marker needs a reason")
			}
		})
		for line := range reasons {
			if !used[line] {
				report(line, "the comment marks no iteration over a map: remove it")
			}
		}
	}
	slices.Sort(problems)
	return problems
}

// orderMarkers returns the reason of each marker, by the line that it applies to.
func orderMarkers(set *token.FileSet, file *ast.File) map[int]string {
	code := make(map[int]bool) // lines on which a syntax node starts
	ast.Inspect(file, func(n ast.Node) bool {
		_, comment := n.(*ast.CommentGroup)
		if n != nil && !comment {
			code[set.Position(n.Pos()).Line] = true
		}
		return !comment
	})
	reasons := make(map[int]string)
	for _, group := range file.Comments {
		if _, reason, found := strings.Cut(group.Text(), orderMarker); found {
			line := set.Position(group.Pos()).Line
			if !code[line] {
				line = set.Position(group.End()).Line + 1
			}
			reasons[line] = strings.TrimSpace(reason)
		}
	}
	return reasons
}

var (
	// unorderedFuncs expose the iteration order of a map. proto.Marshal does so for map fields.
	unorderedFuncs = []string{
		"maps.All", "maps.Keys", "maps.Values", "(*sync.Map).Range", "(reflect.Value).MapKeys", "(reflect.Value).MapRange",
		"google.golang.org/protobuf/proto.Marshal",
	}
	sortingFuncs = []string{"slices.Sorted", "slices.SortedFunc"}
)

// findUnordered calls found for each place in file that can observe the order of a map.
func findUnordered(file *ast.File, info *types.Info, found func(at token.Pos, what string)) {
	funcName := func(e ast.Expr) string {
		if selector, ok := e.(*ast.SelectorExpr); ok {
			if f, ok := info.Uses[selector.Sel].(*types.Func); ok {
				return f.FullName()
			}
		}
		return ""
	}
	sorted := make(map[ast.Expr]bool)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Recv == nil || !slices.Contains(readOnlyTypes, types.ExprString(n.Recv.List[0].Type))
		case *ast.RangeStmt:
			if isMap(info.TypeOf(n.X)) {
				found(n.Pos(), "range over a map")
			}
		case *ast.CallExpr:
			if slices.Contains(sortingFuncs, funcName(n.Fun)) {
				if inner, ok := n.Args[0].(*ast.CallExpr); ok {
					sorted[inner.Fun] = true
				}
			}
		case *ast.SelectorExpr:
			if name := funcName(n); slices.Contains(unorderedFuncs, name) && !sorted[n] {
				found(n.Pos(), name)
			}
		}
		return true
	})
}

// isMap reports whether t is a map, or a type parameter whose constraint names one.
func isMap(t types.Type) bool {
	switch t := t.Underlying().(type) {
	case *types.Map:
		return true
	case *types.Interface:
		return slices.ContainsFunc(slices.Collect(t.EmbeddedTypes()), isMap)
	case *types.Union:
		return slices.ContainsFunc(slices.Collect(t.Terms()), func(term *types.Term) bool { return isMap(term.Type()) })
	}
	return false
}
