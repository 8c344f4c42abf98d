package data

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
)

// A bucket's parts are replaced one by one, so a row that the layout cannot hold would leave some
// old and some new. An export therefore first encodes every row, and discards the bytes. It does so
// in the step "stage", or in "survey" if it has directories. A task of its own would be simpler,
// but a job would then wait forever beside workers of release 0.8.

// maxLateChecks limits the sub-steps of checkLate, which share one checkpoint.
const maxLateChecks = 64

// forCheck returns the inputs of the checks of some partitions, which must have rows.
func forCheck(parts []partition) []partition {
	parts = slices.Clone(parts)
	for i := range parts {
		parts[i].Check = parts[i].Parts
		parts[i].Parts = nil
	}
	return parts
}

// check encodes the rows of a partition from forCheck. It sends no request to the destination.
func (o *output) check(ctx context.Context, p partition) (partFile, error) {
	ctx = fieldloss.Collect(ctx) // the task that writes reports them
	p.Parts = p.Check
	discarded := &countedWriter{ctx: ctx, to: io.Discard}
	var err error
	if o.copiesLines(p) {
		err = o.linesOf(p).Print(ctx, discarded, AsLines, -1)
	} else {
		err = o.encode(p, o.records(ctx, p), discarded, nil)
	}
	if err != nil {
		return partFile{}, writeError(p.Folder, p.Name, err)
	}
	return partFile{Checked: true}, nil
}

// checkRemaining checks the partitions that the step "stage" has not.
func (o *output) checkRemaining(ctx context.Context, in exportInput) error {
	var remaining []partition
	for i, p := range o.partitions(in)[:len(in.Table.Parts)] {
		if i >= len(in.Staged) || !in.Staged[i].Checked {
			remaining = append(remaining, p)
		}
	}
	return checkLate(ctx, forCheck(remaining), o.check)
}

// checkRemainingDirectories checks the partitions that the step "survey" has not.
func (o *output) checkRemainingDirectories(ctx context.Context, in exportInput, parts []dividedPartition) error {
	isChecked := func(f export.WrittenFile) bool { return f.Checked }
	var remaining []dividedPartition
	for i, p := range parts[:len(in.Table.Parts)] {
		hasRows := sum(p.Parts[0].Rows) > 0 // otherwise no file could say that it was checked
		if hasRows && (i >= len(in.Surveyed) || !slices.ContainsFunc(in.Surveyed[i], isChecked)) {
			remaining = append(remaining, p)
		}
	}
	return checkLate(ctx, forSurvey(remaining), o.survey)
}

// checkLate checks the partitions that an older graph or worker has left out, which cannot happen
// in an export without a job. It snoozes after every few, so that a large table exceeds no timeout.
// They are sub-steps, so a wait for the turn does not repeat them.
func checkLate[P, R any](ctx context.Context, parts []P, check func(context.Context, P) (R, error)) error {
	size := max(parallelWrites, (len(parts)+maxLateChecks-1)/maxLateChecks)
	for from := 0; from < len(parts); from += size {
		end := min(from+size, len(parts))
		ran := false
		_, err := sdk.Once(ctx, fmt.Sprint("check-", from), func(ctx context.Context) (struct{}, error) {
			ran = true
			_, err := inParallel(ctx, parts[from:end], check)
			return struct{}{}, err
		})
		if err != nil {
			return err
		}
		if ran && end < len(parts) {
			return sdk.Snooze(0)
		}
	}
	return nil
}
