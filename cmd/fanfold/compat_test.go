package main

import (
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/jepsen-lite/buildflags"
)

var recordRelease = flag.String("record-release", "", "add what this `version` introduces to "+releasedDir)

// releasedDir has a file for each release and interface. It lists what the release added.
const releasedDir = "testdata/released"

const modulePrefix = "github.com/fanfold/fanfold/"

func TestReleased_CommandsAndFlagsStillExist(t *testing.T) {
	var have []string
	var walk func(cmd *cobra.Command, path string)
	walk = func(cmd *cobra.Command, path string) {
		have = append(have, path)
		add := func(f *pflag.Flag) {
			have = append(have, path+" --"+f.Name)
			if f.Shorthand != "" {
				have = append(have, path+" -"+f.Shorthand)
			}
		}
		cmd.LocalFlags().VisitAll(add)
		if *recordRelease == "" { // a flag may move to a parent command
			cmd.InheritedFlags().VisitAll(add)
		}
		for _, sub := range cmd.Commands() {
			for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
				walk(sub, path+" "+name)
			}
		}
	}
	walk(newRoot(nil, nil, nil), "fanfold")
	compareWithReleases(t, "cli", have)
}

// The SDK's names are compared with their types. The other packages are compared by name, so that
// a type can move if it leaves an alias behind.
func TestReleased_GoNamesStillExist(t *testing.T) {
	t.Parallel()
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"./sdk/...", "./dag/...", "./cluster/...", "./engine/...", "./fsm/...")
	list.Env = buildflags.Env()
	list.Dir, list.Stderr = "../..", os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	var have []string
	for path, file := range exports {
		dir, ours := strings.CutPrefix(path, modulePrefix)
		if !ours || file == "" || strings.Contains(path, "/internal") {
			continue
		}
		pkg, err := packages.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		typed := strings.HasPrefix(dir, "sdk") && !strings.HasPrefix(dir, "sdk/api")
		for name, object := range exportedNames(pkg) {
			if have = append(have, dir+"."+name); typed {
				have[len(have)-1] += " " + typeText(object)
			}
		}
	}
	compareWithReleases(t, "go", have)
}

// applicationPackages are the packages that applications import.
var applicationPackages = []string{
	"sdk", "sdk/data", "sdk/data/parquet", "sdk/data/s3", "sdk/durable", "sdk/embedded",
	"sdk/otel", "sdk/outbox", "sdk/sdktest", "sdk/webhook",
}

// supportedPackages adds graphs, the generated API, whose stubs sdk.Client.Call hands to users, and the
// analyzer that linters load.
var supportedPackages = append(
	[]string{"dag", "sdk/api/v1", "sdk/api/v1/apiv1connect", "sdk/durablevet"}, applicationPackages...)

// isSupported reports whether a Go name belongs to the supported API. It decides only what the next
// release records. Every name that is recorded already must keep compiling, in any package.
func isSupported(name string) bool {
	pkg, _, _ := strings.Cut(name, ".")
	return slices.Contains(supportedPackages, pkg)
}

func TestReleased_LaterReleasesRecordOnlyTheSupportedAPI(t *testing.T) {
	for name, want := range map[string]bool{
		"sdk.NewTask": true, "sdk/data.Table": true, "dag.Graph": true,
		"sdk/api/v1.JobStatus.State": true, "sdk/embedded.Node.Close func() error": true,
		"sdk/api/wire.Codec": false, "sdk/api/mrstats.Report": false, "sdk/sdktest/pipenet.New": false,
		"dag/fuzz.Run": false, "fsm.Machine": false, "fsm/kernel.Tx": false, "engine.Engine": false, "cluster.Config": false,
	} {
		if isSupported(name) != want {
			t.Errorf("isSupported(%q) = %v", name, !want)
		}
	}
}

// exportedNames returns a package's names, and the fields and methods of its types, including
// promoted ones. Of a protobuf message it returns only the fields, which imply the methods.
func exportedNames(pkg *types.Package) map[string]types.Object {
	all := map[string]types.Object{}
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		all[name] = object
		if _, isType := object.(*types.TypeName); !isType {
			continue
		}
		var fields func(types.Type, int)
		fields = func(t types.Type, depth int) {
			if p, ok := t.Underlying().(*types.Pointer); ok {
				t = p.Elem()
			}
			if s, ok := t.Underlying().(*types.Struct); ok && depth < 4 {
				for f := range s.Fields() {
					if selected, _, _ := types.LookupFieldOrMethod(object.Type(), true, pkg, f.Name()); selected != nil && f.Exported() {
						all[name+"."+f.Name()] = selected
					}
					if f.Embedded() {
						fields(f.Type(), depth+1)
					}
				}
			}
		}
		fields(object.Type(), 0)
		methods := types.NewMethodSet(types.NewPointer(object.Type()))
		if types.IsInterface(object.Type()) {
			methods = types.NewMethodSet(object.Type())
		}
		if methods.Lookup(nil, "ProtoReflect") != nil || methods.Lookup(nil, "EnumDescriptor") != nil {
			continue
		}
		for m := range methods.Methods() {
			if m.Obj().Exported() {
				all[name+"."+m.Obj().Name()] = m.Obj()
			}
		}
	}
	return all
}

// parameterName matches the names in a signature, which callers do not depend on. The compiler
// names the results #rv1 and so on if the function ranges over an iterator.
var parameterName = regexp.MustCompile(`(\(|, )#?[a-z_]\w* ([^ ,)])`)

func typeText(object types.Object) string {
	if _, isType := object.(*types.TypeName); isType {
		return "type"
	}
	text := types.TypeString(object.Type(), func(*types.Package) string { return "" })
	return parameterName.ReplaceAllString(text, "$1$2")
}

// pythonNames prints the package's exports, their public members and their named parameters.
const pythonNames = `
import inspect, fanfold

def show(name, value):
    print(name)
    if inspect.isfunction(value):
        for p in inspect.signature(value).parameters.values():
            if p.name != "self" and p.name[0] != "_" and p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY):
                print(f"{name}({p.name})")

for name in fanfold.__all__:
    value = getattr(fanfold, name)
    show(name, value)
    if inspect.isclass(value):
        for base in value.__mro__:
            if base.__module__.startswith("fanfold"):
                for member in [*vars(base), *vars(base).get("__annotations__", ())]:
                    if member == "__init__" or not member.startswith("_"):
                        show(f"{name}.{member}", getattr(value, member, None))
`

func TestReleased_TypeScriptNamesStillExist(t *testing.T) {
	index, err := os.ReadFile("../../sdk/typescript/src/index.ts")
	if err != nil {
		t.Fatal(err)
	}
	var have []string
	for _, export := range regexp.MustCompile(`(?m)^export (type )?\{([^}]*)\}`).FindAllStringSubmatch(string(index), -1) {
		for name := range strings.SplitSeq(export[2], ",") {
			if name = strings.TrimSpace(name); name != "" {
				have = append(have, export[1]+name)
			}
		}
	}
	compareWithReleases(t, "typescript", have)
}

// compareWithReleases fails for each released entry that is not in have. Lines that start with #
// are comments.
func compareWithReleases(t *testing.T, kind string, have []string) {
	t.Helper()
	slices.Sort(have)
	have = slices.Compact(have)
	files, _ := filepath.Glob(releasedDir + "/*." + kind + ".txt")
	released := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
				continue
			}
			released[line] = true
			if _, found := slices.BinarySearch(have, line); !found {
				t.Errorf("removed or changed: %s (%s)", line, filepath.Base(file))
			}
		}
	}
	if *recordRelease != "" {
		added := slices.DeleteFunc(have, func(entry string) bool { return released[entry] || (kind == "go" && !isSupported(entry)) })
		file := fmt.Sprintf("%s/%s.%s.txt", releasedDir, *recordRelease, kind)
		if _, err := os.Stat(file); err == nil {
			t.Fatalf("%s exists already", file)
		}
		if err := os.WriteFile(file, []byte(strings.Join(added, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if len(released) == 0 {
		t.Fatalf("%s lists nothing for %s", releasedDir, kind)
	}
}
