//go:build full

package mutants

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const module = "github.com/fanfold/fanfold/"

// listed is a package in the output of `go list`.
type listed struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

// packages compiles and lists the packages that bugs are planted in, with their dependencies.
func packages(t *testing.T) map[string]listed {
	t.Helper()
	args := append([]string{"list"}, child.BuildFlags(child.BuildTags(false))...)
	cmd := exec.Command("go", append(args, "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./cluster", "./sdk/data")...)
	cmd.Dir, cmd.Stderr = filepath.Join("..", "..", ".."), os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]listed{}
	for d := json.NewDecoder(out); ; {
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all[p.ImportPath] = p
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

// Every bug's patch applies, and the patched packages type-check.
func TestBugs_TheProductCompilesWithEach(t *testing.T) {
	all := packages(t)
	exports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(all[path].Export) })
	for _, b := range Bugs {
		files, err := b.planted(source)
		if err != nil {
			t.Error(err)
		}
		changed := map[string][]string{} // by package
		for name, text := range files {
			dir := path.Dir(name)
			if changed[dir] == nil {
				changed[dir] = all[module+dir].GoFiles
			}
			if changed[dir] == nil {
				t.Fatalf("%s changes %s, which packages does not list", b.Name, dir)
			}
			if was, err := source(name); err != nil {
				changed[dir] = append(changed[dir][:len(changed[dir]):len(changed[dir])], path.Base(name))
			} else if string(was) == text {
				t.Errorf("%s leaves %s as it is", b.Name, name)
			}
		}
		checker := &plantedImporter{exports: exports, all: all, changed: changed, files: files, checked: map[string]*types.Package{}}
		for dir := range changed {
			if _, err := checker.check(module + dir); err != nil {
				t.Errorf("%s: %v", b.Name, err)
			}
		}
	}
}

// plantedImporter type-checks the packages that a bug changes.
type plantedImporter struct {
	exports types.Importer
	all     map[string]listed
	changed map[string][]string // the files of each changed directory
	files   map[string]string   // the text of each changed file
	checked map[string]*types.Package
}

// Import reads a package from source if the bug adds a file to it, which may export names. It
// imports all others as they were compiled, so that their types match those of their dependents.
func (p *plantedImporter) Import(importPath string) (*types.Package, error) {
	if len(p.changed[strings.TrimPrefix(importPath, module)]) > len(p.all[importPath].GoFiles) {
		return p.check(importPath)
	}
	return p.exports.Import(importPath)
}

func (p *plantedImporter) check(importPath string) (*types.Package, error) {
	dir := strings.TrimPrefix(importPath, module)
	if pkg := p.checked[dir]; pkg != nil {
		return pkg, nil
	}
	fset := token.NewFileSet()
	var parsed []*ast.File
	for _, name := range p.changed[dir] {
		var text any
		if with, ok := p.files[path.Join(dir, name)]; ok {
			text = with
		}
		f, err := parser.ParseFile(fset, filepath.Join(p.all[importPath].Dir, name), text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, f)
	}
	pkg, err := (&types.Config{Importer: p}).Check(importPath, fset, parsed, nil)
	p.checked[dir] = pkg
	return pkg, err
}
