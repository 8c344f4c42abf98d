//go:build full

package checks_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

// layers lists the allowed imports. "a < b" means that b may import a, and everything that a may
// import. A package in a subdirectory is in its parent's layer, unless it has a line of its own.
//
// The order keeps a change from affecting the layers below it, and keeps the server out of programs
// that use the SDK. Do not add an edge to make a build pass: move the code to its layer, or pass it
// down as a parameter. An edge that the design needs gets its reason in docs/decisions/.
const layers = `
	dag, fsm/fsmpb                      <  fsm
	fsm                                 <  engine
	sdk/api/v1                          <  sdk/api/v1/apiv1connect
	sdk/api/v1                          <  sdk/api/mapreduce
	sdk/api/v1, sdk/internal/lagtimeout    <  sdk/api/wire
	sdk/api/mapreduce                   <  cluster
	sdk/api/mapreduce                   <  sdk
	sdk/api/v1/apiv1connect             <  sdk/api/versioncheck
	sdk/api/versioncheck                <  cluster
	sdk/api/versioncheck                <  sdk
	engine, sdk/webhook, sdk/api/v1/apiv1connect, sdk/api/wire  <  cluster
	dag, sdk/webhook, sdk/api/v1/apiv1connect, sdk/api/wire     <  sdk
	sdk, cluster, sdk/sdktest/pipenet   <  sdk/sdktest
	sdk, cluster, sdk/sdktest/pipenet   <  sdk/embedded
	sdk, cluster                        <  cluster/internal/operatortest
	jepsen-lite/child                   <  jepsen-lite/testrun
	fsm, jepsen-lite/testrun            <  fsm/internal/golden
	fsm, cluster                        <  fsm/fsmtest
	sdk, sdk/embedded                   <  docs/examples
	sdk                                 <  cmd/fanfold-peer
	sdk/durablevet                      <  cmd/durablevet
	sdk, cluster, sdk/sdktest, docs/examples, jepsen-lite/testrun  <  jepsen-lite
	jepsen-lite                         <  cmd/fanfold
`

// kernelOrder lists the packages of the kernel, lowest first. A package may import only those on
// earlier lines, so dispatch and job do not know each other.
var kernelOrder = [][]string{
	{"fsm/internal/refusal"},
	{"fsm/internal/revision"},
	{"fsm/internal/meta"},
	{"fsm/internal/headcache"},
	{"fsm/internal/nodestats"},
	{"fsm/internal/workerrank", "fsm/internal/isolation"},
	{"fsm/internal/dispatch", "fsm/internal/job"},
	{"fsm/internal/txn"},
	{"fsm/internal/payload", "fsm/internal/uncertaineffect"},
	{"fsm/internal/lease"},
	{"fsm/internal/workflow"},
	{"fsm/internal/stream"},
	{"fsm/internal/submit"},
	{"fsm/internal/worker"},
	{"fsm/internal/manage"},
	{"fsm/internal/quarantine"},
	{"fsm/internal/invariant"},
	{"fsm/internal/kernel"},
}

// dataOrder lists the layers of map-reduce in the same way.
var dataOrder = [][]string{
	{"sdk/internal/structfield"},
	{"sdk/data/internal/format", "sdk/data/internal/store"},
	{"sdk/data/internal/rowcodec", "sdk/data/internal/spill", "sdk/data/internal/textformat"},
	{"sdk/data/internal/fieldloss"},
	{"sdk/data/internal/claim"},
	{"sdk/data/internal/codec"},
	{"sdk/data/internal/combine", "sdk/data/internal/export"},
	{"sdk/data"},
}

// rankIn returns the line of a package in an order, or -1.
func rankIn(order [][]string, pkg string) int {
	return slices.IndexFunc(order, func(line []string) bool { return slices.Contains(line, pkg) })
}

// bans forbid what layers cannot express: third-party packages, and calls. "a/..." matches the
// packages below a, a name that ends in a dot is a function, and "go" is the go statement.
var bans = []ban{
	{layer: "dag", what: []string{"outside"}, why: "dag is the lowest layer, and imports the standard library only"},
	{layer: "dag", what: pureBans, why: "dag computes the same on every replica, now and in ten years"},
	{layer: "fsm", what: pureBans, why: "the state machine is a function of the log: a clock, randomness, the network, the disk of this machine or a second goroutine would make replicas differ. Time comes in the entry, ids from the submitter, files by vfs.FS"},
	{layer: "fsm", what: []string{"log", "github.com/hashicorp/..."}, why: "the state machine knows no Raft, and logs to the slog.Logger it is given; cluster adapts it"},
	{layer: "engine", what: []string{"net/...", "os", "connectrpc.com/...", "github.com/hashicorp/..."}, why: "the engine runs over its Log interface, so that tests run it without Raft and without ports"},
	{layer: "sdk/webhook", what: []string{"outside"}, why: "a receiver of webhooks may import it, and needs only the standard library"},
	{layer: "sdk", what: []string{"github.com/hashicorp/...", "github.com/cockroachdb/...", "go.etcd.io/..."}, why: "users of the SDK pay for an HTTP client, not for a database"},
	{layer: "sdk", what: []string{"golang.org/x/tools/..."}, why: "only sdk/durablevet analyzes source code"},
	{layer: "docs/examples", what: []string{"github.com/hashicorp/...", "github.com/cockroachdb/...", "go.etcd.io/..."}, why: "examples are what a user writes"},
}

var pureBans = []string{
	"os", "os/...", "net", "net/...", "math/rand", "math/rand/v2", "crypto/rand", "syscall", "go",
	"time.Now.", "time.Since.", "time.Until.", "time.Sleep.", "time.After.", "time.AfterFunc.", "time.NewTimer.", "time.NewTicker.", "time.Tick.",
}

type ban struct {
	layer string
	what  []string
	why   string
}

// forbiddenNames do not say what a package is for, so unrelated code collects in them.
var forbiddenNames = []string{"util", "utils", "common", "types", "helpers", "helper", "models", "misc"}

const module = "github.com/fanfold/fanfold"

// Test files are exempt: they may import anything that does not form a cycle.
func TestImports_FollowTheLayers(t *testing.T) {
	root := os.DirFS(repository)
	problems, files := checkImports(t, root)
	for _, p := range problems {
		t.Error(p)
	}
	for _, pkg := range slices.Concat(slices.Concat(kernelOrder, dataOrder)...) {
		if _, err := fs.Stat(root, pkg); err != nil {
			t.Errorf("kernelOrder or dataOrder: %v", err)
		}
	}
	if files < 10 {
		t.Errorf("only %d files were checked: the test has lost the module", files)
	}
}

// importRules is the transitive closure of layers.
type importRules struct {
	below map[string]map[string]bool // layer -> layers that it may import, itself included
}

func readImportRules(t *testing.T) importRules {
	after := map[string][]string{}
	var names []string
	for line := range strings.Lines(strings.TrimSpace(layers)) {
		lower, upper, ok := strings.Cut(line, "<")
		if !ok {
			t.Fatalf("the line %q has no <", line)
		}
		upper = strings.TrimSpace(upper)
		for layer := range strings.SplitSeq(lower, ",") {
			layer = strings.TrimSpace(layer)
			after[upper] = append(after[upper], layer)
			names = append(names, layer)
		}
		names = append(names, upper)
	}
	slices.Sort(names)
	b := dag.NewBuilder("layers")
	for _, layer := range slices.Compact(names) {
		b.Task(layer, dag.Step{Task: "package", Input: dag.Input(), After: after[layer]})
	}
	b.Output(dag.Input())
	g, err := b.Build() // names a cycle, if there is one
	if err != nil {
		t.Fatal(err)
	}
	l := importRules{below: map[string]map[string]bool{}}
	for id := range dag.StepID(g.Len()) {
		below := map[string]bool{g.Step(id).Name: true}
		for _, d := range g.Dependencies(id) {
			for name := range l.below[g.Step(d).Name] {
				below[name] = true
			}
		}
		l.below[g.Step(id).Name] = below
	}
	return l
}

// layer returns the layer of a package: its own line, or that of the nearest directory above.
func (l importRules) layer(pkg string) (string, bool) {
	for at := pkg; at != "."; at = path.Dir(at) {
		if _, ok := l.below[at]; ok {
			return at, true
		}
	}
	return "", false
}

// checkImports checks the Go files of a tree, and returns how many it read.
func checkImports(t *testing.T, root fs.FS) (problems []string, files int) {
	l := readImportRules(t)
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := path.Base(name)
		if d.IsDir() && name != "." && (strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_") || base == "testdata" || base == "vendor") {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(base, ".go") || strings.HasSuffix(base, "_test.go") {
			return nil
		}
		src, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		files++
		problems = append(problems, l.checkFile(name, src)...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return problems, files
}

func (l importRules) checkFile(name string, src []byte) (problems []string) {
	pkg := path.Dir(name)
	layer, ok := l.layer(pkg)
	if !ok {
		return []string{fmt.Sprintf("%s: the package %s is in no layer: give it a line in docs/checks/imports_test.go", name, pkg)}
	}
	mode := parser.ImportsOnly
	if layer == "fsm" || layer == "dag" {
		mode = parser.SkipObjectResolution // calls are looked at too
	}
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, name, src, mode)
	if err != nil {
		return []string{err.Error()}
	}
	add := func(at token.Pos, format string, args ...any) {
		pos := set.Position(at)
		problems = append(problems, fmt.Sprintf("%s:%d: ", name, pos.Line)+fmt.Sprintf(format, args...))
	}
	for _, bad := range []string{path.Base(pkg), file.Name.Name} {
		if slices.Contains(forbiddenNames, bad) {
			add(file.Name.Pos(), "a package named %s may hold anything: name it for what it is about", bad)
			break
		}
	}
	for _, spec := range file.Imports {
		target, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return append(problems, err.Error())
		}
		if inside, ok := strings.CutPrefix(target, module+"/"); ok {
			if rank := rankIn(kernelOrder, pkg); rank >= 0 && rankIn(kernelOrder, inside) >= rank {
				add(spec.Pos(), "%s may not import %s, which does not precede it in kernelOrder (docs/checks/imports_test.go)", pkg, inside)
			}
			if rank := rankIn(dataOrder, pkg); rank >= 0 && rankIn(dataOrder, inside) >= rank {
				add(spec.Pos(), "%s may not import %s, which does not precede it in dataOrder", pkg, inside)
			}
			if to, ok := l.layer(inside); ok && !l.below[layer][to] {
				add(spec.Pos(), "%s may not import %s: layer %s is not above %s; "+
					"move the code to its layer, or pass it down as a parameter (docs/checks/imports_test.go)", pkg, inside, layer, to)
			}
		}
		checkBans(layer, target, func(why string) { add(spec.Pos(), "%s may not import %s: %s", pkg, target, why) })
	}
	checkCalls(file, layer, func(at token.Pos, what, why string) { add(at, "%s may not use %s: %s", pkg, what, why) })
	return problems
}

// checkBans reports the bans that a layer has on an import, a call or a statement.
func checkBans(layer, target string, report func(why string)) {
	first, _, _ := strings.Cut(target, "/")
	outside := strings.Contains(first, ".") && !strings.HasPrefix(target, "time.") && !strings.HasPrefix(target+"/", module+"/"+layer+"/")
	for _, b := range bans {
		if b.layer == layer && slices.ContainsFunc(b.what, func(what string) bool {
			prefix, tree := strings.CutSuffix(what, "/...")
			return what == target || (what == "outside" && outside) || (tree && strings.HasPrefix(target, prefix+"/"))
		}) {
			report(b.why)
		}
	}
}

// checkCalls looks for banned functions of package time, under whatever name it is imported, and for
// go statements.
func checkCalls(file *ast.File, layer string, report func(at token.Pos, what, why string)) {
	clock := ""
	for _, spec := range file.Imports {
		if spec.Path.Value == `"time"` && spec.Name != nil && spec.Name.Name == "." {
			checkBans(layer, "time.Now.", func(why string) { report(spec.Pos(), "time without its name", why) })
		}
		if spec.Path.Value == `"time"` {
			clock = "time"
			if spec.Name != nil {
				clock = spec.Name.Name
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			checkBans(layer, "go", func(why string) { report(n.Pos(), "a go statement", why) })
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && clock != "" && x.Name == clock {
				checkBans(layer, "time."+n.Sel.Name+".", func(why string) { report(n.Pos(), "time."+n.Sel.Name, why) })
			}
		}
		return true
	})
}

// TestImports_ViolationsAreFound runs the checker on files that each break one rule,
// and on files that break none.
func TestImports_ViolationsAreFound(t *testing.T) {
	const inside = module + "/"
	for _, test := range []struct{ name, src, want string }{
		{"dag/a.go", `package dag; import "` + inside + `fsm"`, "layer dag is not above fsm"},
		{"dag/a.go", `package dag; import "github.com/google/btree"`, "the standard library only"},
		{"dag/a.go", `package dag; func f() { go f() }`, "a go statement"},
		{"fsm/a.go", `package fsm; import "` + inside + `engine"`, "layer fsm is not above engine"},
		{"fsm/a.go", `package fsm; import "github.com/hashicorp/raft"`, "knows no Raft"},
		{"fsm/a.go", `package fsm; import "os"`, "may not import os"},
		{"fsm/a.go", `package fsm; import "net/http"`, "may not import net/http"},
		{"fsm/a.go", `package fsm; import "math/rand/v2"`, "may not import math/rand/v2"},
		{"fsm/a.go", `package fsm; import "crypto/rand"`, "may not import crypto/rand"},
		{"fsm/a.go", "package fsm\nimport \"time\"\nvar t = time.Now()", "a.go:3: fsm may not use time.Now"},
		{"fsm/a.go", `package fsm; import clock "time"; var f = clock.Since`, "time.Since"},
		{"fsm/a.go", `package fsm; import . "time"; var f = Now`, "time without its name"},
		{"fsm/keys/a.go", `package keys; func f() { go f() }`, "fsm/keys may not use a go statement"},
		{"fsm/a.go", `package fsm; import "time"; var d time.Duration = time.Second`, ""},
		{"fsm/a.go", `package fsm; import "` + inside + `dag"`, ""},
		{"engine/a.go", `package engine; import "` + inside + `sdk/api/v1"`, "layer engine is not above sdk/api/v1"},
		{"fsm/internal/dispatch/a.go", `package dispatch; import "` + inside + `fsm/internal/job"`, "does not precede it"},
		{"fsm/internal/job/a.go", `package job; import "` + inside + `fsm/internal/dispatch"`, "does not precede it"},
		{"fsm/internal/worker/a.go", `package worker; import "` + inside + `fsm/internal/submit"`, ""},
		{"fsm/internal/submit/a.go", `package submit; import "` + inside + `fsm/internal/worker"`, "does not precede it"},
		{"engine/a.go", `package engine; import "net/http"`, "without ports"},
		{"engine/a.go", `package engine; import "` + inside + `dag"`, ""},
		{"cluster/a.go", `package cluster; import "` + inside + `sdk"`, "layer cluster is not above sdk"},
		{"sdk/api/v1/a.go", `package apiv1; import "` + inside + `dag"`, "layer sdk/api/v1 is not above dag"},
		{"sdk/a.go", `package sdk; import "` + inside + `cluster"`, "layer sdk is not above cluster"},
		{"sdk/a.go", `package sdk; import "` + inside + `sdk/sdktest"`, "layer sdk is not above sdk/sdktest"},
		{"sdk/inner/a.go", `package inner; import "` + inside + `fsm/fsmpb"`, "layer sdk is not above fsm/fsmpb"},
		{"sdk/a.go", `package sdk; import "github.com/cockroachdb/pebble/v2"`, "not for a database"},
		{"sdk/a.go", `package sdk; import "` + inside + `sdk/durablevet"`, "layer sdk is not above sdk/durablevet"},
		{"cmd/fanfold/a.go", `package main; import "` + inside + `sdk/durablevet"`, "not above sdk/durablevet"},
		{"sdk/a.go", `package sdk; import "golang.org/x/tools/go/analysis"`, "only sdk/durablevet"},
		{"sdk/sdktest/a.go", `package sdktest; import "` + inside + `cluster"`, ""},
		{"docs/examples/chain/a.go", `package chain; import "` + inside + `sdk/sdktest"`, "layer docs/examples is not above sdk/sdktest"},
		{"docs/examples/chain/a.go", `package chain; import "` + inside + `docs/examples/local"`, ""},
		{"docs/examples/chain/a.go", `package chain; import "` + inside + `jepsen-lite/checks"`, "layer docs/examples is not above jepsen-lite"},
		{"cmd/fanfold/a.go", `package main; import "` + inside + `engine"`, ""},
		{"jepsen-lite/a.go", `package main; import "` + inside + `cmd/fanfold/internal/exit"`, "layer jepsen-lite is not above cmd/fanfold"},
		{"engine/util/a.go", `package util`, "may hold anything"},
		{"engine/words/a.go", `package types`, "may hold anything"},
		{"tools/a.go", `package tools`, "in no layer"},
		{"sdk/a.go", `package sdk; import (`, "a.go:1:"},
	} {
		problems := readImportRules(t).checkFile(test.name, []byte(test.src))
		if got := strings.Join(problems, "\n"); (test.want == "" && got != "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: %s\n got %q\nwant %q", test.name, test.src, got, test.want)
		}
	}
}

// TestImports_TestsAndTestdataAreLeftOut writes a tree to show which files are read.
func TestImports_TestsAndTestdataAreLeftOut(t *testing.T) {
	dir := t.TempDir()
	for name, src := range map[string]string{
		"fsm/good.go":         `package fsm`,
		"fsm/bad_test.go":     `package fsm; import "os"`,
		"fsm/testdata/bad.go": `package bad; import "os"`,
		".hidden/bad.go":      `package bad`,
		"fsm/clock/bad.go":    `package clock; import "os"`,
	} {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(src), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	problems, files := checkImports(t, os.DirFS(dir))
	if files != 2 || len(problems) != 1 || !strings.Contains(problems[0], "fsm/clock/bad.go:1") {
		t.Errorf("%d files, problems %q; want 2 files and one problem, in fsm/clock", files, problems)
	}
}
