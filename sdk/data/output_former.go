package data

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// The stored graphs of release 0.9 export in these steps, after three more if they are strict:
//
//	prepare (begin) -> stage or survey (write) -> begin (begin) -> write (write) -> end (end)
//
// Their tasks lead to the present export: "begin" plans, "write" does nothing, and "end" publishes from
// the table. The types here keep the shapes of that release, whose workers may run any of the steps.

// withFormerTasks keeps tasks registered that only the graphs of earlier releases name. Jobs and
// schedules store their graphs, and would otherwise wait forever for a worker.
func withFormerTasks(tasks ...sdk.Registrable) sdk.WorkflowOption {
	return sdkInternals.FormerTasks(tasks)
}

// formerInput is the input of the task "begin".
type formerInput struct {
	Table        Stored   `json:"first"`
	Folder       string   `json:"second"`
	Prepare      bool     `json:"prepare,omitempty" fanfold:"shapeless"`
	Values       []string `json:"values,omitempty" fanfold:"shapeless"`
	EmptyAllowed bool     `json:"empty_allowed,omitempty" fanfold:"shapeless"`
	Probe        string   `json:"probe,omitempty" fanfold:"shapeless"`
	Earlier      []string `json:"earlier,omitempty" fanfold:"shapeless"`
}

// formerPartition is a partition of an export without directories.
type formerPartition struct {
	partition
	// Request is set for the first partition, unless release 0.9 has planned.
	Request *exportRequest `json:"request,omitempty" fanfold:"shapeless"`
}

// formerDivided is a partition of an export into directories.
type formerDivided struct {
	formerPartition
	TableDir string `json:"table_dir,omitzero"`
	MaxFiles int    `json:"max_files,omitzero"`
	// Survey is set in the step "survey".
	Survey []Part `json:"survey,omitempty" fanfold:"shapeless"`
}

// formerFile is a result of the task "write" of an export into directories.
type formerFile struct {
	Name    string           `json:"name"`
	Size    int64            `json:"size"`
	Skipped int64            `json:"skipped,omitempty"`
	Staged  string           `json:"staged,omitempty"`
	Changed int64            `json:"changed,omitempty"`
	Noticed map[string]int64 `json:"noticed,omitempty"`
}

// formerEnd is the input of the task "end".
type formerEnd[Written any] struct {
	Written []Written `json:"first"` // by partition
	Folder  string    `json:"second"`
	// Parts is the result of the step "begin". The graphs of release 0.6 lack it.
	Parts []formerDivided `json:"parts,omitempty" fanfold:"shapeless"`
}

// notWritten is the size with which "write" keeps the "end" of release 0.9 from accepting an old part.
const notWritten = -1

// formerTasks returns the tasks that release 0.9 had for the export workflow with a name. isUnstated is
// for its WrittenRows with directory columns.
//
//go:noinline
func (o *output) formerTasks(name string, isUnstated bool) []sdk.Registrable {
	tasks := formerStrictTasks(name)
	if o.directories != nil {
		begin := func(_ context.Context, in formerInput) ([]formerDivided, error) {
			return o.formerBegin(in, isUnstated)
		}
		end := func(ctx context.Context, in formerEnd[[]formerFile]) ([]publishedFile, error) {
			isInPlace := func(f formerFile) bool { return f.Size != notWritten && f.Staged == "" }
			return o.formerEnd(ctx, in.Parts, isUnstated, slices.ContainsFunc(slices.Concat(in.Written...), isInPlace))
		}
		return append(tasks, ownTask(name+".begin", begin), ownTask(name+".write", formerWriteDivided),
			ownTask(name+".end", end))
	}
	begin := func(_ context.Context, in formerInput) ([]formerPartition, error) {
		divided, err := o.formerBegin(in, false)
		parts := make([]formerPartition, len(divided))
		for i := range parts {
			parts[i] = divided[i].formerPartition
		}
		return parts, err
	}
	end := func(ctx context.Context, in formerEnd[publishedFile]) ([]publishedFile, error) {
		return o.formerEnd(ctx, in.Parts, false, false)
	}
	return append(tasks, ownTask(name+".begin", begin), ownTask(name+".write", formerWrite), ownTask(name+".end", end))
}

// formerStrictTasks pass the table on. What they looked for now fails the export itself.
func formerStrictTasks(name string) []sdk.Registrable {
	type checked struct {
		Accepted []string `json:"accepted,omitempty"`
		Table    Stored   `json:"table"`
	}
	return []sdk.Registrable{
		ownTask(name+".strict-parts", func(context.Context, Stored) ([]Stored, error) { return []Stored{}, nil }),
		ownTask(name+".strict-rows", func(context.Context, Stored) (Counters, error) { return Counters{}, nil }),
		ownTask(name+".strict", func(_ context.Context, in sdk.Pair[Stored, []Counters]) (checked, error) {
			return checked{Table: in.First}, nil
		}),
	}
}

func (o *output) formerBegin(in formerInput, isUnstated bool) ([]formerDivided, error) {
	r := exportRequest{
		Table: in.Table, Folder: in.Folder, EmptyAllowed: in.EmptyAllowed, Values: in.Values, All: isUnstated,
		Probe: in.Probe, Earlier: in.Earlier,
	}
	dir, err := o.statedDirectory(r)
	if err != nil || in.Prepare {
		return []formerDivided{}, err
	}
	var parts []formerDivided
	for _, p := range o.partitions(r, dir) {
		parts = append(parts, formerDivided{partition: p, TableDir: in.Table.Dir, MaxFiles: maxOutputFiles / p.Of})
	}
	parts[0].Request = &r
	return parts, nil
}

func formerWrite(_ context.Context, p formerPartition) (publishedFile, error) {
	if export.HiddenExtension(p.Name) != "" { // in the step "stage"; no path means that nothing is staged
		return publishedFile{}, nil
	}
	return publishedFile{File: newFile(store.PathIn(p.Folder, p.Name), notWritten)}, nil
}

func formerWriteDivided(_ context.Context, p formerDivided) ([]formerFile, error) {
	if len(p.Survey) > 0 {
		return nil, nil
	}
	return []formerFile{{Name: p.Stated + p.Name, Size: notWritten}}, nil
}

// formerRequest returns the request from which the partitions were planned.
func formerRequest(parts []formerDivided) exportRequest {
	first := parts[0]
	if first.Request != nil {
		return *first.Request
	}
	r := exportRequest{Table: *first.table(), Folder: first.Folder, Probe: first.Probe}
	r.Table.Dir = first.TableDir
	r.Table.Parts = nil
	for _, p := range parts {
		r.Table.Parts = append(r.Table.Parts, p.Parts...)
		if p.Name == export.SkippedName {
			r.Table.Skipped = p.Skipped.Skipped
			r.Table.SkippedFile = store.PathIn(p.Store, p.Skipped.File)
		}
	}
	return r
}

// formerEnd publishes. hasWritten says that a worker of release 0.9 has already replaced some parts.
func (o *output) formerEnd(ctx context.Context, parts []formerDivided, isUnstated, hasWritten bool,
) ([]publishedFile, error) {
	if len(parts) == 0 {
		return nil, sdk.Permanent(errors.New("the export's graph is of release 0.6 or earlier: " +
			"submit the job again, or set its schedule again"))
	}
	r := formerRequest(parts)
	return o.publishInTask(ctx, r, parts[0].Stated, func(p *export.Publication) error {
		if !isUnstated {
			return nil
		}
		// The graph states nothing, so it may only add the directories of its rows.
		dirs, err := o.directoriesOf(ctx, r)
		p.Scope = o.layout.Beside(dirs...)
		p.Admit = func(ctx context.Context) error {
			if hasWritten {
				return nil
			}
			return o.checkNoRows(ctx, r, p, "the job would delete the rows in %s, but its graph does not state that: "+
				"submit the workflow of ReplacedRows with Replacing, or set the schedule to it")
		}
		return err
	})
}

// directoriesOf returns the directories of a table's rows.
func (o *output) directoriesOf(ctx context.Context, r exportRequest) ([]string, error) {
	dirs := map[string]bool{}
	for _, p := range o.partitions(r, "")[:len(r.Table.Parts)] {
		err := o.eachRow(ctx, p, func(dir []byte, _ *spill.Cursor) error {
			if len(dirs) < maxOutputFiles { // with more, staging fails
				dirs[string(dir)] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(dirs)), nil
}
