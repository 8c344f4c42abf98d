package fsm_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/kernel"
)

func TestFeatures_DoNotUseMachineFields(t *testing.T) {
	var fields []string
	for _, f := range reflect.VisibleFields(reflect.TypeFor[kernel.Machine]()) {
		if f.IsExported() {
			fields = append(fields, f.Name)
		}
	}
	anyField := `\.(` + strings.Join(fields, "|") + `)\b`
	viaM, viaVariable := regexp.MustCompile(`\.(Env|Machine)`+anyField), regexp.MustCompile(`\bm`+anyField)
	isMachine := regexp.MustCompile(`\bm \*kernel\.Machine|\bm := \w+\.(Env|Machine)\b`)
	root, _ := filepath.Glob("*.go")
	var features []string
	for dir := range strings.FieldsSeq(`audit batches children compensation deadletter namespaces queues schedules
		signals tasklog tokens unique view webhooks`) {
		files, _ := filepath.Glob("internal/" + dir + "/*.go")
		if len(files) == 0 {
			t.Errorf("there is no package %s", dir)
		}
		features = append(features, files...)
	}
	for _, name := range append(root, features...) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for function := range strings.SplitSeq(string(source), "\nfunc ") {
			uses := viaM.FindAllString(function, -1)
			if isMachine.MatchString(function) {
				uses = append(uses, viaVariable.FindAllString(function, -1)...)
			}
			if len(uses) > 0 {
				t.Errorf("%s uses %q: use or add a method in access.go or env_access.go of package txn", name, uses)
			}
		}
	}
}

func TestVersionGates_AreNamedInOnePlace(t *testing.T) {
	bare := regexp.MustCompile(`\bVersion[2-9]\b[^(]|Since\(\d`)
	root, _ := filepath.Glob("*.go")
	features, _ := filepath.Glob("*/*.go")
	internal, _ := filepath.Glob("internal/*/*.go")
	exempt := []string{"internal/meta/version.go"}
	for _, name := range slices.Concat(root, features, internal) {
		if slices.Contains(exempt, filepath.ToSlash(name)) || filepath.Dir(name) == "fsmtest" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if use := bare.Find(source); use != nil {
			t.Errorf("%s has %q: name the gate in internal/meta/version.go", name, use)
		}
	}
}
