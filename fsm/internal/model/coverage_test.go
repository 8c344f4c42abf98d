package model_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// notGenerated lists what histories never contain, by the reason. Everything else that package dag
// or the log can express must occur, so a new feature needs a rule in the model or a line here.
var notGenerated = map[string]string{
	"only the cluster creates such steps, which it does in the histories":        "StepKind.compensate",
	"it only rejects plans, which TestScope_HoldsForPlans in cluster/api covers": "Options.PlanScope",
	"they do not act on a job that exists": `
		hash_state note set_token delete_token set_node_removed set_zones set_budget drain_queue undrain_queue
		set_webhook change_webhook report_delivery replay_delivery put_chunk`,
	"they only change when and where a task is dispatched, which TestMatch_GrantsEqualTheNaiveModel covers": `
		announce drain_session set_prefetch set_connected set_queue set_limit delete_limit`,
	"they submit, signal, cancel or purge whole jobs by rules that their packages test": `
		set_schedule delete_schedule pause_schedule trigger_schedule backfill_schedule receive_webhook
		create_batch close_batch reopen_batch cancel_batch purge_batch purge_queue set_namespace delete_namespace`,
}

func TestGenerator_ProducesEveryKindOptionAndCommand(t *testing.T) {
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
	exempt := map[string]bool{}
	for _, names := range notGenerated {
		for name := range strings.FieldsSeq(names) {
			if exempt[name] = true; !slices.Contains(all, name) || produced[name] || applied[name] {
				t.Errorf("%s is generated or does not exist: remove it from notGenerated", name)
			}
		}
	}
	for _, name := range all {
		if !produced[name] && !applied[name] && !exempt[name] {
			t.Errorf("no history contains %s: add it to the generator and the model, or to notGenerated", name)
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
