package data

import (
	"context"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// A survey finds the directories of an export before anything is written. An export takes its turn
// at only those: a wider one would make the retries of other directories look outdated.

// forSurvey returns the inputs of the surveys of some partitions.
func forSurvey(parts []dividedPartition) []dividedPartition {
	parts = slices.Clone(parts)
	for i := range parts {
		parts[i].Survey = parts[i].Parts
		parts[i].Parts = nil
	}
	return parts
}

// survey checks a partition's rows, and returns the names of its files.
func (o *output) survey(ctx context.Context, p dividedPartition) ([]export.WrittenFile, error) {
	d, err := o.open(ctx, p.Folder, p.Store, "")
	if err != nil {
		return nil, err
	}
	p.Parts = p.Survey
	// One encoder checks the rows of all directories, which saves sorting them.
	var discarded *rowEncoder
	if !d.Stages() {
		if discarded, err = o.newRowEncoder(&countedWriter{ctx: ctx, to: io.Discard}); err != nil {
			return nil, writeError(p.Folder, p.Name, err)
		}
	}
	seen := map[string]bool{}
	err = o.eachRow(ctx, p, func(dir []byte, stored *spill.Cursor, row reflect.Value) error {
		if discarded != nil {
			if err := discarded.add(row, stored.Key); err != nil {
				return writeError(p.Folder, string(dir)+p.Name, err)
			}
		}
		if !seen[string(dir)] { // unlike the assignment, this does not allocate
			seen[string(dir)] = true
		}
		return p.checkFiles(len(seen))
	})
	if err != nil {
		return nil, err
	}
	dirs := slices.Sorted(maps.Keys(seen))
	files := make([]export.WrittenFile, len(dirs))
	for i, dir := range dirs {
		files[i].Name = dir + p.Name
	}
	if discarded != nil && len(files) > 0 {
		if err := discarded.close(); err != nil {
			return nil, writeError(p.Folder, p.Name, err)
		}
		files[0].Checked = true
	}
	return files, p.checkOutput(ctx, d, dirs)
}

// surveyedScope returns the directories that the rows replace.
func (o *output) surveyedScope(ctx context.Context, in exportInput, parts []dividedPartition) (claim.Scope, error) {
	names := export.Names(slices.Concat(in.Surveyed...))
	var missing []dividedPartition
	for i, p := range parts[:len(in.Table.Parts)] {
		if i >= len(in.Surveyed) || in.Surveyed[i] == nil {
			missing = append(missing, p)
		}
	}
	if len(missing) == 0 {
		return o.layout.Beside(names...), nil
	}
	dirs, err := o.surveyLate(ctx, forSurvey(missing))
	return o.layout.Beside(append(names, dirs...)...), err
}

// lateSurvey is the checkpoint of surveyLate.
type lateSurvey struct {
	Partitions int      `json:"partitions"`
	Dirs       []string `json:"dirs"`
}

// surveyLate returns the directories of the partitions that a graph or a worker of release 0.6 has
// left out of the survey. It snoozes after every few, so that a large table exceeds no timeout. The
// error is sdk.ErrTooLarge if the directories are too many for a checkpoint.
func (o *output) surveyLate(ctx context.Context, parts []dividedPartition) ([]string, error) {
	var done lateSurvey
	if _, err := sdk.Saved(ctx, &done); err != nil || done.Partitions == len(parts) {
		return done.Dirs, err
	}
	end := min(done.Partitions+parallelWrites, len(parts))
	files, err := inParallel(ctx, parts[done.Partitions:end], o.survey)
	if err != nil {
		return nil, err
	}
	names := export.Names(slices.Concat(files...))
	done.Dirs = o.layout.Beside(append(names, done.Dirs...)...).Dirs
	done.Partitions = end
	if err := sdk.Save(ctx, done); err != nil || end == len(parts) {
		return done.Dirs, err
	}
	return nil, sdk.Snooze(0)
}
