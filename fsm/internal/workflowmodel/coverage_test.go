package workflowmodel_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/samplecommands"
)

// notGenerated lists the features of package dag that histories never contain, keyed by the reason.
// Commands give their reason in samplecommands.Row.NotModeled. Everything else must occur in some
// history.
var notGenerated = map[string]string{
	"only the cluster creates such steps, which it does in the histories":                    "StepKind.compensate",
	"it only rejects plans, which TestScope_HoldsForPlans in cluster/internal/api covers":    "Options.PlanScope",
	"packages fsm/internal/journal and sdk/durable have random tests of their own":           "Options.Durable",
	"the random test in sdk/internal/banktest checks it against a bank":                      "Options.UndoUncertain",
	"the model has no unique keys; TestLock_RandomFamilies in fsm/internal/unique has locks": "Options.LockScope Options.LockBy",
	"they describe Go types, and the tests of package sdk compare them with Go itself": "Op.as Expr.As Options.PartitionAs " +
		"As.Path As.Kind As.Zero As.Written As.Strict Member.Exact Member.Except Member.Nullable Member.Quoted Member.Required Member.Default",
}

func TestGenerator_ProducesEveryKindOptionAndCommand(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is small
	produced := map[string]bool{}
	for seed := range uint64(2000) {
		g := newGenerator(seed)
		for _, w := range g.script.Workflows {
			noteFields(reflect.ValueOf(g.script.link(w)), produced)
		}
	}
	clear(applied)
	for first := uint64(0); first < 600; first += batch {
		n := newNode()
		for seed := first; seed < first+batch; seed++ {
			g := newGenerator(seed)
			d := newDriver(n, g.script)
			d.begin()
			g.play(d)
			d.finish()
			d.clear()
		}
		n.Close()
	}
	all := slices.Concat(fieldsOf(reflect.TypeFor[dag.Graph](), map[reflect.Type]bool{}), constants(t, "StepKind"), constants(t, "Op"))
	commands := (&fsmpb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range commands.Len() {
		all = append(all, string(commands.Get(i).Name()))
	}
	var exempt []string
	for _, names := range notGenerated {
		exempt = append(exempt, strings.Fields(names)...)
	}
	for _, row := range samplecommands.Table {
		if row.NotModeled != "" {
			exempt = append(exempt, row.Kind())
		}
	}
	for _, name := range exempt {
		if !slices.Contains(all, name) || produced[name] || applied[name] {
			t.Errorf("%s is generated or does not exist: remove it from notGenerated, or clear its NotModeled", name)
		}
	}
	for _, name := range all {
		if !produced[name] && !applied[name] && !slices.Contains(exempt, name) {
			t.Errorf("no history contains %s: add it to the generator and the model, or give a reason "+
				"in notGenerated (dag) or in its row of fsm/internal/samplecommands (commands)", name)
		}
	}
}

// fieldsOf names the exported fields of a struct and of all structs in it.
func fieldsOf(of reflect.Type, seen map[reflect.Type]bool) (names []string) {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct || seen[of] {
		return nil
	}
	seen[of] = true
	for f := range of.Fields() {
		if f.IsExported() {
			names = append(append(names, of.Name()+"."+f.Name), fieldsOf(f.Type, seen)...)
		}
	}
	return names
}

// noteFields notes the fields that are set in a value, and its step kinds and operators.
func noteFields(v reflect.Value, set map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		noteFields(v.Elem(), set)
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type() != reflect.TypeFor[dag.Raw](); i++ {
			noteFields(v.Index(i), set)
		}
	case reflect.String:
		set[v.Type().Name()+"."+v.String()] = true
	case reflect.Struct:
		for i := range v.NumField() {
			if !v.Field(i).IsZero() {
				set[v.Type().Name()+"."+v.Type().Field(i).Name] = true
				noteFields(v.Field(i), set)
			}
		}
	}
}

// constants names the values of the constants of a string type in package dag.
func constants(t *testing.T, typ string) (names []string) {
	for _, file := range parseFiles(t, "../../../dag") {
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, ok := n.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == typ && len(spec.Values) == 1 {
				names = append(names, typ+"."+must(strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)))
			}
			return true
		})
	}
	if names == nil {
		t.Fatalf("package dag has no constant of the type %s", typ)
	}
	return names
}

func parseFiles(t *testing.T, dir string) (files []*ast.File) {
	for _, name := range must(filepath.Glob(dir + "/*.go")) {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, must(parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)))
		}
	}
	if files == nil {
		t.Fatalf("%s has no source files", dir)
	}
	return files
}
