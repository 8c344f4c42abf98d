package data

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
)

// A survey finds the directories of an export before anything is written. An export claims only
// those: a wider claim would make the retries of other directories look outdated.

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
	d, err := o.open(ctx, p.Folder, "")
	if err != nil {
		return nil, err
	}
	p.Parts = p.Survey
	seen := map[string]bool{}
	err = o.eachRow(ctx, p, func(dir, _ []byte) error {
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

// lateSurveyTime is how long an attempt of surveyLate starts further partitions. It then snoozes,
// so that a large table does not exceed the task's timeout.
const lateSurveyTime = time.Minute

// lateSurvey is the checkpoint of surveyLate.
type lateSurvey struct {
	Partitions int      `json:"partitions"`
	Dirs       []string `json:"dirs"`
}

// surveyLate returns the directories of the partitions that a graph or a worker of release 0.6 has
// left out of the survey. Its error may be a snooze.
func (o *output) surveyLate(ctx context.Context, parts []dividedPartition) ([]string, error) {
	var done lateSurvey
	if _, err := sdk.Saved(ctx, &done); err != nil {
		return nil, err
	}
	began := time.Now()
	for batch := range slices.Chunk(parts[done.Partitions:], parallelWrites) {
		files, err := inParallel(ctx, batch, o.survey)
		if err != nil {
			return nil, err
		}
		names := export.Names(slices.Concat(files...))
		done.Dirs = o.layout.Beside(append(names, done.Dirs...)...).Dirs
		done.Partitions += len(batch)
		switch err := sdk.Save(ctx, done); {
		case errors.Is(err, sdk.ErrTooLarge): // so this attempt has to finish the survey
		case err != nil:
			return nil, err
		case time.Since(began) >= lateSurveyTime:
			return nil, sdk.Snooze(0)
		}
	}
	return done.Dirs, nil
}

// saveScope stores a job's scope for its forks, and returns the name of the record, if there is one.
// The directories may be too many for the input of every task.
func saveScope(ctx context.Context, d export.Destination, tables string, scope claim.Scope) (string, error) {
	if !d.Claim.Owner.IsJob() {
		return "", nil
	}
	history, err := historyOf(d, tables)
	if err != nil {
		return "", err
	}
	name, err := history.SaveScope(ctx, scope)
	if d.LacksHistory(err) {
		return "", nil
	}
	return name, err
}

// loadScope is the scopeSource of a task that knows only the directories of its own partition.
func (p *dividedPartition) loadScope(ctx context.Context, d export.Destination) (claim.Scope, error) {
	if p.SavedScope == "" {
		return claim.Scope{}, nil
	}
	history, err := historyOf(d, p.Store)
	if err != nil {
		return claim.Scope{}, err
	}
	scope, err := history.LoadScope(ctx, p.SavedScope)
	if d.LacksHistory(err) {
		return claim.Scope{}, nil
	}
	return scope, err
}
