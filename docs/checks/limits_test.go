//go:build full

package checks_test

import (
	"errors"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A row may name several constants, which keeps the limits of the client and the cluster equal.
func TestLimits_ThePageHasThoseOfTheCode(t *testing.T) {
	numbers := map[string]map[string]int64{}
	of := func(dir string) map[string]int64 {
		if numbers[dir] == nil {
			numbers[dir] = numbersOf(t, dir)
		}
		return numbers[dir]
	}
	constants := map[string][]string{}
	for line := range strings.Lines(read(t, "checks/testdata/limits.txt")) {
		item, names, _ := strings.Cut(line, " |")
		constants[item] = strings.Fields(names)
	}
	for line := range strings.Lines(read(t, "reference/limits.md")) {
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		if len(cells) != 3 || cells[0] == "Item" {
			continue
		}
		item, limit := cells[0], cells[1]
		names, ok := constants[item]
		if delete(constants, item); !ok {
			t.Errorf("testdata/limits.txt has no line for %q", item)
		}
		for _, name := range names {
			dot := strings.LastIndex(name, ".")
			if got, ok := of(name[:dot])[name[dot+1:]]; !ok || !slices.Contains(values(t, limit), got) {
				t.Errorf("%s: the page says %s, and %s is %d (%v)", item, limit, name, got, ok)
			}
		}
	}
	for item := range constants {
		t.Errorf("the page has no row for %q", item)
	}
}

// values are what a limit of the page can be as a number: a duration is in milliseconds or a time.Duration.
func values(t *testing.T, text string) []int64 {
	t.Helper()
	words := strings.Fields(text)
	n, err := strconv.ParseInt(strings.ReplaceAll(words[0], ",", ""), 10, 64)
	if err != nil {
		t.Fatalf("the limit %q does not begin with a number", text)
	}
	if len(words) == 1 {
		return []int64{n}
	}
	units := map[string]time.Duration{"s": time.Second, "h": time.Hour, "days": 24 * time.Hour}
	switch unit := words[1]; unit {
	case "bytes", "of":
		return []int64{n}
	case "KiB":
		return []int64{n << 10}
	case "MiB":
		return []int64{n << 20}
	case "GiB":
		return []int64{n << 30}
	default:
		if units[unit] == 0 {
			t.Fatalf("the limit %q has an unknown unit", text)
		}
		return []int64{n * units[unit].Milliseconds(), n * int64(units[unit])}
	}
}

// constantImporter provides the only imported constants that limits are computed from: the units of
// package time, and the sizes of values.
type constantImporter struct{ t *testing.T }

func (c constantImporter) Import(path string) (*types.Package, error) {
	if dir := "fsm/internal/job"; path == module+"/"+dir {
		p := types.NewPackage(path, "job")
		for name, n := range numbersOf(c.t, dir) {
			p.Scope().Insert(types.NewConst(token.NoPos, p, name, types.Typ[types.UntypedInt], constant.MakeInt64(n)))
		}
		p.MarkComplete()
		return p, nil
	}
	if path != "time" {
		return nil, errors.New("not needed")
	}
	p := types.NewPackage("time", "time")
	duration := types.NewTypeName(token.NoPos, p, "Duration", nil)
	types.NewNamed(duration, types.Typ[types.Int64], nil)
	p.Scope().Insert(duration)
	for name, d := range map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour} {
		p.Scope().Insert(types.NewConst(token.NoPos, p, name, duration.Type(), constant.MakeInt64(int64(d))))
	}
	p.MarkComplete()
	return p, nil
}

// numbersOf finds the constants of a package that are whole numbers, and the variables that begin as one.
func numbersOf(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(repository, filepath.FromSlash(dir), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	var parsed []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, f)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: constantImporter{t}, IgnoreFuncBodies: true, Error: func(error) {}}
	config.Check(dir, fset, parsed, info)
	numbers := map[string]int64{}
	for _, f := range parsed {
		for _, d := range f.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, s := range g.Specs {
				v, ok := s.(*ast.ValueSpec)
				if !ok || len(v.Values) != len(v.Names) {
					continue
				}
				for i, name := range v.Names {
					expr := v.Values[i]
					if call, ok := expr.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "new" { // a limit that tests change
						expr = call.Args[0]
					}
					if value := info.Types[expr].Value; value != nil {
						if n, exact := constant.Int64Val(constant.ToInt(value)); exact {
							numbers[name.Name] = n
						}
					}
				}
			}
		}
	}
	return numbers
}
