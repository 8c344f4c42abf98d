package resume

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
)

// Snapshot holds the versions of what a command depends on, by name. A name is the path of a file
// or directory that exists, or $ and the name of a variable that is set.
type Snapshot map[string]string

// name makes a path a key of a Snapshot, which must survive JSON and differ from every variable's.
func name(path string) string {
	if !utf8.ValidString(path) || strings.HasPrefix(path, "$") || strings.HasPrefix(path, `"`) {
		return strconv.Quote(path)
	}
	return path
}

// Changed returns the names whose versions differ in another snapshot, in order.
func (s Snapshot) Changed(now Snapshot) (names []string) {
	for name, version := range s {
		if now[name] != version {
			names = append(names, name)
		}
	}
	for name := range now {
		if _, had := s[name]; !had {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Sum returns a hash of the snapshot.
func (s Snapshot) Sum() string {
	doc, _ := json.Marshal(s) // cannot fail, and sorts the names
	return digestOf(string(doc))
}

// Complete reports whether every directory was examined to its end.
func (s Snapshot) Complete() bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(s)), func(v string) bool { return strings.HasPrefix(v, incomplete) })
}

// Watch tracks what some commands depend on.
//
// A command may also write the files that it names, as tee and cp do, and such a file cannot be a
// dependency. The targets of redirections are known from the syntax. Other files are observed: one
// that changes while the command runs counts as its output, unless it is pinned. A file is pinned
// if the command cannot have written it: a script, or an operand of programs that only read. If a
// pinned file changes, other than data that only grows, the run must fail.
type Watch struct {
	Names           shellanalysis.Names
	versions        *Versions
	commands        [][]string
	declared        []string
	parent          *Watch
	inputs          []string
	onlyReadsInputs bool
	exported        []string // the names of variables that count although no command names them
	// Start is the snapshot from the creation of the Watch.
	Start  Snapshot
	pinned map[string]pin // by name

	// members has the metadata at Start of the files below its directories, if there is no parent.
	members Snapshot
	outputs sync.Map // the names given to Ignore

	mu       sync.Mutex // guards nextLook
	nextLook time.Time
}

// pin is a file that must not change.
type pin struct {
	path string
	// mayGrow is set for data, which may grow from size as a log does: the commands see a prefix.
	mayGrow bool
	size    int64
}

// NewWatch starts to track what the commands name, the declared files, which are pinned, and the
// variables in env, which are NAME=VALUE.
func NewWatch(versions *Versions, declared, env []string, commands ...[]string) *Watch {
	w := &Watch{versions: versions, commands: commands, declared: declared}
	for _, variable := range env {
		name, _, _ := strings.Cut(variable, "=")
		w.exported = append(w.exported, name)
	}
	return start(w)
}

// ForInput starts to track what one command names beyond w's commands. inputs are the values that
// were filled in. If the command is known to write elsewhere, onlyReads pins them.
func (w *Watch) ForInput(args, inputs []string, onlyReads bool) *Watch {
	child := &Watch{versions: w.versions, commands: [][]string{args}, parent: w, onlyReadsInputs: onlyReads}
	for _, path := range inputs {
		if path != "" {
			child.inputs = append(child.inputs, filepath.Clean(path))
		}
	}
	return start(child)
}

func start(w *Watch) *Watch {
	w.Names = w.analyze()
	w.pinned = map[string]pin{}
	w.Start = w.snapshot(w.Names, w.pinned)
	if w.parent == nil {
		w.members = w.below(slices.Collect(maps.Keys(w.Start)))
	}
	return w
}

// below returns the metadata of the files below those of the names that are directories.
func (w *Watch) below(names []string) Snapshot {
	files := Snapshot{}
	for _, dir := range names {
		Walk(dir, func(path string, info fs.FileInfo) {
			if info.Mode().IsRegular() {
				files[name(path)] = metadataOf(info)
			}
		})
	}
	return files
}

// Ignore makes the watches from ForInput skip the directories among some outputs, which would
// otherwise be examined for every input as they grow.
func (w *Watch) Ignore(outputs []string) {
	for _, name := range outputs {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			w.outputs.Store(name, true)
		}
	}
}

func (w *Watch) ignored(path string) (ok bool) {
	if w.parent != nil {
		_, ok = w.parent.outputs.Load(name(path))
	}
	return ok
}

// analyze merges the names of the commands. Globs make the result depend on the present files.
func (w *Watch) analyze() shellanalysis.Names {
	all := shellanalysis.Names{Paths: map[string]shellanalysis.Use{}, ReadOnly: true}
	for _, args := range w.commands {
		names := shellanalysis.Analyze(args)
		for path, use := range names.Paths {
			all.Paths[path] |= use
		}
		all.Variables = append(all.Variables, names.Variables...)
		all.Required = append(all.Required, names.Required...)
		all.ReadOnly = all.ReadOnly && names.ReadOnly
	}
	for _, path := range w.inputs {
		all.Paths[path] = cmp.Or(all.Paths[path], shellanalysis.Operand)
	}
	return all
}

// Now returns the present versions.
func (w *Watch) Now() Snapshot { return w.snapshot(w.analyze(), map[string]pin{}) }

// snapshot returns the versions of names, and adds the pinned files to a map.
func (w *Watch) snapshot(names shellanalysis.Names, pinned map[string]pin) Snapshot {
	s := Snapshot{}
	add := func(path, version string) {
		if version != "" {
			s[name(path)] = version
		}
	}
	for path, use := range names.Paths {
		input := slices.Contains(w.inputs, path)
		if !input && (use&shellanalysis.Redirect != 0 || use == shellanalysis.Tested || (w.parent != nil && w.parent.Names.Paths[path] != 0)) {
			continue
		}
		// Any word may be a program, as after xargs or timeout.
		if w.parent == nil && !strings.ContainsRune(path, filepath.Separator) && use&(shellanalysis.Program|shellanalysis.Operand) != 0 {
			if program, err := exec.LookPath(path); err == nil {
				add(program, w.versions.Of(program))
			}
		}
		info, err := os.Stat(path)
		if err != nil || (info.IsDir() && !input && (use&(shellanalysis.Operand|shellanalysis.Module) == 0 || w.ignored(path) || w.surrounds(path))) {
			continue
		}
		add(path, w.versions.of(path, info))
		switch {
		case use == shellanalysis.Module, use.Code() && info.Mode().IsRegular():
			pinned[name(path)] = pin{path: path}
		case info.Mode().IsRegular() && use&shellanalysis.Redirect == 0 && (names.ReadOnly || (input && w.onlyReadsInputs)):
			pinned[name(path)] = pin{path, true, info.Size()}
		}
	}
	for _, path := range w.declared {
		add(filepath.Clean(path), w.versions.Of(path))
		pinned[name(filepath.Clean(path))] = pin{path: path}
	}
	if w.parent == nil {
		for _, variable := range slices.Concat(names.Variables, w.exported) {
			if value, ok := os.LookupEnv(variable); ok {
				s["$"+variable] = digestOf(value)
			}
		}
	}
	return s
}

// surrounds reports whether a directory contains the working directory or an input. Such a word
// is a place or no path at all, as in {//}, `jq .` and `tr / _`.
func (w *Watch) surrounds(dir string) bool {
	dir, _ = filepath.Abs(dir)
	return slices.ContainsFunc(append([]string{"."}, w.inputs...), func(inner string) bool {
		inner, _ = filepath.Abs(inner)
		rest, err := filepath.Rel(dir, inner)
		return err == nil && filepath.IsLocal(rest)
	})
}

// Verify returns an error if a pinned file differs from its version in Start, unless it is data
// that has only grown.
func (w *Watch) Verify() error {
	for name, p := range w.pinned {
		if w.versions.Of(p.path) != w.Start[name] && !(p.mayGrow && w.versions.appended(p.path, p.size, w.Start[name])) {
			return fmt.Errorf("%s changed while the command was running", name)
		}
	}
	return nil
}

// Look returns the names that have changed since Start, and the modified files below them. Unless
// always is set, it returns nothing while calls have taken over a twentieth of the time, because
// directories may be large.
func (w *Watch) Look(always bool) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	began := time.Now()
	if !always && began.Before(w.nextLook) {
		return nil
	}
	changed := w.Start.Changed(w.Now())
	now := w.below(changed)
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if before := w.members[name]; before != "" && before != now[name] {
			changed = append(changed, name)
		}
	}
	w.nextLook = began.Add(20 * time.Since(began))
	return changed
}

// Pinned reports whether a name is that of a pinned file.
func (w *Watch) Pinned(name string) bool { return w.pinned[name].path != "" }

// IsInput reports whether a name is that of an input.
func (w *Watch) IsInput(name string) bool { return w.Use(name) != 0 }

// Use returns how the command mentions the input with the given name.
func (w *Watch) Use(input string) shellanalysis.Use {
	if i := slices.IndexFunc(w.inputs, func(path string) bool { return name(path) == input }); i >= 0 {
		return w.Names.Paths[w.inputs[i]]
	}
	return 0
}

// Outputs is the set of names that commands were observed to write.
type Outputs map[string]bool

// Stale returns the dependencies that differ between an earlier snapshot and w.Start.
func (w *Watch) Stale(earlier Snapshot, outputs Outputs) (names []string) {
	for _, name := range earlier.Changed(w.Start) {
		if !outputs[name] || w.Pinned(name) || w.IsInput(name) {
			names = append(names, name)
		}
	}
	return names
}

// Add adds names, and returns those that were new.
func (o Outputs) Add(names []string) (added []string) {
	for _, name := range names {
		if !o[name] {
			o[name], added = true, append(added, name)
		}
	}
	return added
}

// Doubtful returns a warning if a regular file that existed at Start is among the outputs, because
// somebody else may have changed it. Otherwise it returns "".
func (w *Watch) Doubtful(outputs Outputs) string {
	var files []string
	for name := range outputs {
		if w.Start[name] != "" || w.members[name] != "" {
			files = append(files, name)
		}
	}
	return Doubt(files)
}

// Doubt returns the warning for the regular files among some that changed during a run, or "".
func Doubt(names []string) string {
	files := slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool {
		info, err := os.Stat(name)
		return err != nil || info.IsDir()
	})
	if len(files) == 0 {
		return ""
	}
	return fmt.Sprintf("warning: %s changed while the commands ran; unless they write it, run them again with --fresh", List(files))
}

// List formats names for a message.
func List(names []string) string {
	const most = 10
	text := output.OneLine(strings.Join(names[:min(most, len(names))], ", "))
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}
