package filemap

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
)

// A result depends on what the command names whatever the input, which runner.shared tracks, and on
// what it names once its input is filled in. Package resume has the rules.

// observer holds the changes to dependencies that a run has seen. sharedStale is set before any
// command starts, and the other fields are guarded by runner.mu.
type observer struct {
	sharedStale   bool // a shared dependency has changed since the last run
	sharedChanged bool // one has changed during this run
	// rewritten are existing files, other than the input, that changed while an input's command ran.
	// If some command changed none of its files, they may not be outputs.
	rewritten  []string
	sawNoWrite bool
	edited     []string // inputs with output whose files changed while their commands ran
}

// watchShared starts to track what the command names whatever the input.
func (r *runner) watchShared() *resume.Watch {
	const absent = "{input}"
	args, _ := r.command.fill(binding{values: slices.Repeat([]string{absent}, max(1, r.in.columns)), out: "{out}"})
	if args == nil { // the placeholder cannot be quoted there
		args = r.command.args
	}
	return resume.NewWatch(&resume.Versions{Exact: r.Reuse != nil}, nil, r.Env, args)
}

// fixedArgs returns an input's command without the values that vary between attempts.
func (r *runner) fixedArgs(in *input) []string {
	// The error can be ignored: the command fails for such an input, so it has no result.
	args, _ := r.command.fill(binding{values: in.values, out: "{out}" + filepath.Ext(in.target), number: in.number})
	return args
}

// watch starts to track what an input's command names.
func (r *runner) watch(in *input) *resume.Watch {
	return r.shared.ForInput(r.fixedArgs(in), in.values, r.command.writesOut() && r.Output != "")
}

// checkShared records the shared versions of this run, and marks the earlier results as stale if
// they differ. It returns the names that do.
func (r *runner) checkShared() (changed []string, err error) {
	r.shared.Ignore(slices.Collect(maps.Keys(r.journal.outputs)))
	if r.journal.shared != nil {
		changed = r.shared.Stale(r.journal.shared, r.journal.outputs)
	}
	r.sharedStale = changed != nil
	if !r.journal.existed {
		return nil, nil // see recordShared
	}
	return changed, r.journal.append(event{Shared: &r.shared.Start, Stale: changed != nil})
}

// recordShared records the shared versions of a first run. It is called once the run has passed its
// checks, so that a rejected command line leaves no journal.
func (r *runner) recordShared() error {
	if r.journal.shared != nil {
		return nil
	}
	return r.journal.append(event{Shared: &r.shared.Start})
}

// outdated reports whether an input's result must be computed again. editsInputs means that the
// command has changed every input so far.
func (r *runner) outdated(in *input, done *record, editsInputs bool) bool {
	switch {
	case done.InPlace, done.Edited && editsInputs:
		return r.in.changed(in, done.Stamps) // anything else would apply the command twice
	case done.stale, done.Edited:
		return !r.in.deleted(in, done.Stamps)
	case done.Read == nil:
		return r.in.changed(in, done.Stamps)
	case r.in.bucket && r.in.changed(in, done.Stamps): // Read has only local files
		return true
	}
	return !r.in.deleted(in, done.Stamps) && len(r.watch(in).Stale(done.Read, r.journal.outputs)) > 0
}

// editsInputs reports whether several inputs have succeeded, and each changed while its command
// ran.
func (r *runner) editsInputs() bool {
	all := slices.Collect(maps.Values(r.journal.records))
	return len(all) > 1 && !slices.ContainsFunc(all, func(done *record) bool { return !done.Edited })
}

// observe is called after a command has ended. It records the files that the command wrote,
// and fills in the versions of result. steady reports that no dependency has changed meanwhile. An
// error means that the command's output cannot be trusted.
func (r *runner) observe(in *input, w *resume.Watch, printed bool, result *record) (steady bool, err error) {
	if err := r.verifyShared(); err != nil {
		r.abort(err)
		return false, err
	}
	result.Read, result.Stamps = w.Now(), r.in.stamps(in)
	changed := w.Start.Changed(result.Read)
	written := r.shared.Look(false)
	sharedChanged := slices.ContainsFunc(written, func(name string) bool { return r.shared.Start[name] != "" })
	for _, name := range changed {
		switch use := w.Use(name); {
		case use == 0:
			written = append(written, name)
		case w.Start[name] == "", use == shellanalysis.Redirect: // the input names a file to create
		case result.Read[name] == "", use&shellanalysis.Redirect != 0, !printed && !w.Pinned(name):
			result.InPlace = true // a command without output was run for its effect on the input
		default:
			result.Edited = true
		}
	}
	if err := w.Verify(); err != nil && !result.InPlace {
		return false, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if result.Edited {
		r.edited = append(r.edited, in.String())
	}
	r.sawNoWrite = r.sawNoWrite || changed == nil
	for _, name := range changed {
		if w.Start[name] != "" && !w.IsInput(name) {
			r.rewritten = append(r.rewritten, name)
		}
	}
	r.sharedChanged = r.sharedChanged || sharedChanged
	return changed == nil && !r.sharedChanged, r.noteWritten(written)
}

// observeShared is observe for a command that has no other files on this machine.
func (r *runner) observeShared() error {
	if err := r.verifyShared(); err != nil {
		return err
	}
	written := r.shared.Look(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.noteWritten(written)
}

// verifyShared returns the error that ends the run if a script has changed.
func (r *runner) verifyShared() error {
	return exit.With(exit.JobFailed, "run the same command line again to start over", r.shared.Verify())
}

func (r *runner) noteWritten(names []string) error {
	if added := r.journal.outputs.Add(names); added != nil {
		r.shared.Ignore(added)
		return r.journal.append(event{Written: added})
	}
	return nil
}

// finishObserving is called when no command is running. It warns of the changes that may not be
// the commands' own.
func (r *runner) finishObserving() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.journal.file == nil {
		return nil
	}
	err := r.noteWritten(r.shared.Look(true))
	if warning := r.shared.Doubtful(r.journal.outputs); warning != "" && r.shared.Verify() == nil {
		fmt.Fprintln(r.Err, warning)
	}
	if warning := resume.Doubt(r.rewritten); warning != "" && r.sawNoWrite {
		fmt.Fprintln(r.Err, warning)
	}
	if len(r.edited) > 0 && !r.editsInputs() {
		fmt.Fprintf(r.Err, "warning: %s changed while being processed; "+
			"unless the command edits its input, the output is of an older version\n", resume.List(r.edited))
	}
	return err
}
