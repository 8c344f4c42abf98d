package data

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// An export takes its turn just before its first change that a reader could see, and keeps it until
// its last step. Package claim has the protocol.

// takeTurn returns a snooze until it is the export's turn.
func (o *output) takeTurn(ctx context.Context, d export.Destination, scope claim.Scope) error {
	return d.Claim.Take(ctx, scope, func() error { return o.admit(ctx, d, scope) })
}

// takeTurnAt is takeTurn for a task that knows only some of the export's directories.
func (o *output) takeTurnAt(ctx context.Context, d export.Destination, dirs []string) error {
	part := o.layout.Beside(dirs...)
	return d.Claim.TakePart(ctx, part, func() error { return o.admit(ctx, d, part) })
}

// turnOf returns the value of partition.Turn for an export that has taken its turn.
func turnOf(d export.Destination) string {
	if !d.Claim.Owner.IsJob() {
		return ""
	}
	return d.Claim.Owner.ID
}

// retriedJob returns the job whose retry runs the export, or nil. A retried ancestor may pass on
// outdated tables too, but may as well have computed new ones. So it counts only for ReplacedRows:
// for the other forms that would fail programs that were right under release 0.6.
func (o *output) retriedJob(jobs claim.Lineage) *apiv1.KnownJob {
	for _, job := range jobs {
		if job.GetRetried() {
			return job
		}
		if !o.stated {
			break
		}
	}
	return nil
}

// admit adds a job's export to the destination's history, unless it is an outdated retry.
func (o *output) admit(ctx context.Context, d export.Destination, scope claim.Scope) error {
	jobs, err := d.Claim.Owner.Lineage(ctx)
	if err != nil || len(jobs) == 0 {
		return err
	}
	history, err := historyOf(d)
	if err != nil {
		return err
	}
	if retried := o.retriedJob(jobs); retried != nil {
		if err := d.CheckRetry(ctx, history, retried, scope); err != nil {
			return err
		}
	}
	if err := history.Add(ctx, jobs, scope); !d.LacksHistory(err) {
		return err
	}
	sdk.Log(ctx).Warn("the retry of an earlier job could replace this export: " +
		"workers need permission to list, read, write and delete exports/ in the data store")
	return nil
}

func historyOf(d export.Destination) (_ claim.History, err error) {
	tables := d.Tables
	if tables == "" { // the last step of a graph of release 0.6 is not told
		if tables, err = Address(); err != nil {
			return claim.History{}, err
		}
	}
	return claim.OpenHistory(tables, d.Folder)
}

// resume opens the destination for a step after "begin". In a fork from such a step, the turn is the
// original job's, so the fork has none; see lacksTurn. ReplacedRows rejects such a fork instead.
func (o *output) resume(ctx context.Context, p partition) (export.Destination, error) {
	d, err := o.open(ctx, p.Folder, p.Store, p.Turn)
	if err == nil {
		err = checkProbe(ctx, d, p.Probe)
	}
	isFork := p.Turn != "" && p.Turn != turnOf(d)
	if err != nil || !isFork || o.stated {
		return d, err
	}
	d.Turn = ""
	fieldloss.In(ctx).At("output").Add("the job was forked in the middle of its export, "+
		"so another export may have mixed its files with these: to rule that out, fork from the step prepare", 0)
	return d, nil
}

// lacksTurn reports whether the step "begin" has not taken the job's turn, as in a fork or on a
// worker of release 0.6. Each task that changes a part then takes the turn unless the job has it.
// That cannot tell a lost turn from one that is yet to be taken, but it rejects an outdated retry.
func lacksTurn(d export.Destination) bool { return d.Claim.Owner.IsJob() && d.Turn == "" }

// noticeRetryWithoutTurn is for an export that writes its parts in place, and lacks a turn. It
// cannot tell whether another export has replaced the parts that it wrote before a retry. Failing
// would break the retries that were right under release 0.6.
func noticeRetryWithoutTurn(ctx context.Context, d export.Destination) error {
	jobs, err := d.Claim.Owner.Lineage(ctx)
	if len(jobs) > 0 && jobs[0].GetRetried() {
		fieldloss.In(ctx).At("output").Add("the export began without a turn, as under release 0.6, so another export "+
			"may have mixed its files with these before the retry: to rule that out, submit a new job", 0)
	}
	return err
}

// withdrawSuccess removes _SUCCESS at the start of an export, because programs of release 0.6 take
// its absence for a failure. A retry leaves it, since it may be that of a later export.
func (o *output) withdrawSuccess(ctx context.Context, d export.Destination) error {
	if jobs, err := d.Claim.Owner.Lineage(ctx); err != nil || o.retriedJob(jobs) != nil {
		return err
	}
	if !d.Stages() { // a needless deletion could arrive after this export's own _SUCCESS
		if found, err := store.HasFile(ctx, d.Store, export.SuccessMarker); !found {
			return err
		}
	}
	if o.directories == nil {
		return d.RemoveSuccess(ctx, o.layout.Beside(""))
	}
	return d.RemoveSuccess(ctx, o.layout.Below("")) // the rows have not told their directories yet
}

// endInput is the input of an export's last step. For release 0.6 it is an sdk.Pair.
type endInput[Written any] struct {
	Written []Written `json:"first"` // by partition
	Folder  string    `json:"second"`
	// Parts is the result of the step "begin". The graphs of release 0.6 lack it.
	Parts []dividedPartition `json:"parts,omitempty" fanfold:"shapeless"`
}

// settings returns a partition with what all have in common.
func (in endInput[Written]) settings() dividedPartition {
	if len(in.Parts) == 0 {
		return dividedPartition{Folder: in.Folder}
	}
	return in.Parts[0]
}

// addEnd adds the last step of an export.
func addEnd[Written any](name string, parts sdk.Ref[[]dividedPartition], written sdk.Ref[[]Written],
	folder sdk.Ref[string], end func(context.Context, endInput[Written]) ([]File, error),
) sdk.Ref[[]File] {
	task := ownTask(name+".end", func(ctx context.Context, in endInput[Written]) ([]partFile, error) {
		ctx = fieldloss.Keep(claim.WhileActive(ctx))
		files, err := end(ctx, in)
		machine := machineOf(in.Folder)
		result := make([]partFile, len(files))
		for i, f := range files {
			result[i].File = f
			result[i].Machine = machine
		}
		if len(result) > 0 {
			result[0].Noticed = fieldloss.In(ctx).Counters().Noticed
		}
		return result, err
	})
	in := sdk.Join(
		sdk.Into(written, func(in *endInput[Written]) *[]Written { return &in.Written }),
		sdk.Into(folder, func(in *endInput[Written]) *string { return &in.Folder }),
		sdk.Into(parts, func(in *endInput[Written]) *[]dividedPartition { return &in.Parts }))
	return recast[[]File](sdk.Then(in, task, sdk.StepName(claim.LastStep)))
}

// publisher gives all files of an export their final names, and returns them.
type publisher func(export.Destination) ([]export.WrittenFile, error)

// complete publishes the files, and deletes the other parts in the scope.
func complete(ctx context.Context, d export.Destination, scope claim.Scope, publish publisher) error {
	defer d.KeepTurn(ctx)()
	files, err := publish(d)
	if err != nil {
		return err
	}
	// An upload that is completed before this shows in the listing.
	if err := d.SettleLateRequests(ctx, scope); err != nil {
		return err
	}
	found, err := d.Contents(ctx, scope)
	if err != nil {
		return err
	}
	if err := d.Complete(ctx, found, files); err != nil || !d.Claim.Owner.IsJob() {
		return err
	}
	history, err := historyOf(d)
	if err != nil {
		return err
	}
	if err := history.AddComplete(ctx, scope, found.NewestPart()); !d.LacksHistory(err) {
		return err
	}
	return nil
}

// conclude completes the export during its turn, and then writes _SUCCESS.
func (o *output) conclude(ctx context.Context, p partition, scope claim.Scope, publish publisher) error {
	d, err := o.resume(ctx, p)
	if err != nil {
		return err
	}
	ctx, done := d.TrackRequests(ctx, scope)
	defer done()
	// Without a checkpoint, an attempt could not tell a turn that it has ended from a lost one.
	isJob := d.Claim.Owner.IsJob()
	var noticed Counters
	if isJob {
		if completed, err := sdk.Saved(ctx, &noticed); err != nil {
			return err
		} else if completed {
			fieldloss.In(ctx).Merge(noticed)
			return d.Succeed(ctx, o.directories != nil)
		}
	}
	if d.Turn == "" {
		if err := o.takeTurn(ctx, d, scope); err != nil {
			return err
		}
		d.Turn = turnOf(d)
	}
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	if err := complete(d.DuringTurn(ctx), d, scope, publish); err != nil {
		return err
	}
	if isJob {
		if err := sdk.Save(ctx, fieldloss.In(ctx).Counters()); err != nil {
			return err
		}
	}
	return d.Succeed(ctx, o.directories != nil)
}
