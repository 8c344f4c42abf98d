package wording

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	verb     = regexp.MustCompile(`%[.\d\[\]]*[a-z]`)
	allRules = slices.Concat(wrappers, reasons, graphRules, stateRules)
)

// formatsOf returns the texts that an expression can have, with % for each variable part.
func formatsOf(n ast.Node) (formats []string) {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value)
		return []string{verb.ReplaceAllString(text, "%")}
	case *ast.BinaryExpr:
		for _, left := range formatsOf(n.X) {
			for _, right := range formatsOf(n.Y) {
				formats = append(formats, left+right)
			}
		}
		return formats
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "StoredText" {
			return append(formatsOf(n.Args[0]), formatsOf(n.Args[1])...)
		}
	}
	return []string{"%"}
}

// mayTranslate reports whether n names anything of this package but the builders of commands, whose
// results are fixed, or hides that by renaming the import.
func mayTranslate(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ImportSpec:
		return n.Name != nil && strings.HasSuffix(n.Path.Value, `/dag/wording"`)
	case *ast.SelectorExpr:
		pkg, ok := n.X.(*ast.Ident)
		return ok && pkg.Name == "wording" && !slices.Contains([]string{"Command", "CommandOn", "Quote"}, n.Sel.Name)
	}
	return false
}

func TestRules_MatchTheSource(t *testing.T) {
	source := map[string]bool{}
	collect := func(path string, _ fs.DirEntry, err error) error {
		dir := filepath.Base(filepath.Dir(path))
		if err != nil || dir == "wording" || dir == "fsmpb" || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			for _, format := range formatsOf(n) {
				source[format], source[strings.TrimPrefix(format, "dag: ")] = true, true
			}
			if mayTranslate(n) && dir != "view" {
				t.Errorf("%s uses this package, but a translation must never reach the replicated state", path)
			}
		}
		return nil
	}
	for _, root := range []string{"../../dag", "../../fsm"} {
		if err := filepath.WalkDir(root, collect); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range allRules {
		if !source[verb.ReplaceAllString(r.from, "%")] {
			t.Errorf("neither dag nor fsm has the message %q", r.from)
		}
	}
	for _, name := range ownTypes {
		if !source[name] {
			t.Errorf("fsm has no error of the type %s", name)
		}
	}
}

func TestRules_EachIsReachedAndKeepsItsArguments(t *testing.T) {
	fill := func(format string) string {
		n := 0
		return verb.ReplaceAllStringFunc(format, func(v string) string {
			n++
			if v == "%q" {
				return fmt.Sprintf(`"a: \"%d"`, n)
			}
			return fmt.Sprintf("<%d%%>", n)
		})
	}
	for _, r := range allRules {
		if r.to == "" {
			r.to = r.from
		}
		if !slices.Equal(verb.FindAllString(r.from, -1), verb.FindAllString(r.to, -1)) {
			t.Fatalf("%q and %q have different verbs", r.from, r.to)
		}
		want := fill(r.to)
		for _, message := range []string{fill(r.from), want} { // a message may be translated twice
			if got := Text(message); got != want {
				t.Errorf("Text(%q) = %q, want %q", message, got, want)
			}
		}
	}
}
