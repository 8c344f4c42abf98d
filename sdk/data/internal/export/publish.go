package export

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	// parallelWrites is how many partitions one task or process encodes at once.
	parallelWrites = 4
	// maxTries is how often an attempt tries to replace the parts. A canceled job gets no other attempt.
	maxTries = 3
	tryPause = 100 * time.Millisecond
)

// Publication is the last task of an export, which replaces the parts in a scope.
type Publication struct {
	Destination
	Scope      claim.Scope
	Partitions []Partition
	// Staged has the results of Stage, by partition. It may be shorter than Partitions.
	Staged []Staged
	// Admit may reject the export as it takes its turn. An attempt that continues a turn skips it.
	Admit func(context.Context) error
	// Prepare is called by every attempt that has the turn, before it changes anything.
	Prepare func(context.Context) error

	isAdmitted bool // this attempt has begun to take the turn
	hasBegun   bool // this attempt has passed the last point at which it can be canceled
}

// Run publishes the export, and returns its files. It can be repeated from any point.
func (p *Publication) Run(ctx context.Context) ([]File, error) {
	p.Staged = append(slices.Clip(p.Staged), make([]Staged, len(p.Partitions)-len(p.Staged))...)
	// Without a checkpoint, an attempt could not tell a turn that it has ended from a lost one.
	if p.Claim.Owner.IsJob() {
		var noticed mapreduce.Counters
		if isComplete, err := sdk.Saved(ctx, &noticed); err != nil {
			return nil, err
		} else if isComplete {
			fieldloss.In(ctx).Merge(noticed)
			return p.repeatEnd(ctx)
		}
	}
	err := p.run(ctx)
	switch {
	case err == nil:
		return slices.DeleteFunc(p.files(), func(f File) bool { return IsList(f.Name) }), nil
	case !p.Claim.Owner.IsJob(), claim.IsFinal(ctx, err):
		p.Discard(ctx, p.Scope)
	case p.isAdmitted && !p.hasBegun: // others need not wait for the next attempt
		_ = p.Claim.GiveUpTurn(ctx)
	}
	return nil, err
}

func (p *Publication) files() (files []File) {
	for _, s := range p.Staged {
		files = append(files, s.Files...)
	}
	return files
}

// repeatEnd is Run for an export whose parts are in place, or have been replaced by a later export.
func (p *Publication) repeatEnd(ctx context.Context) ([]File, error) {
	err := p.eachPartition(ctx, func(ctx context.Context, i int) error {
		if p.Staged[i].Owner != "" {
			return nil
		}
		return p.Partitions[i].use(ctx, func(content Content) (err error) { // only to learn the sizes
			files := filesOf(content)
			for j := 0; j < len(files) && err == nil; j++ {
				files[j].Size, err = content.copyTo(ctx, j, io.Discard)
			}
			p.Staged[i].Files = files
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return p.files(), p.succeed(ctx)
}

func (p *Publication) run(ctx context.Context) error {
	lasting, cancel := p.outlast(ctx)
	defer cancel()
	stopHeartbeat := p.Claim.Heartbeat(lasting)
	defer stopHeartbeat()
	if !p.Claim.Owner.IsJob() { // a job has staged in other tasks
		if err := p.stageMissing(ctx); err != nil {
			return err
		}
	}
	if err := p.Claim.Take(ctx, p.Scope, func() error { return p.admit(ctx) }); err != nil {
		return err
	}
	old, err := p.prepare(ctx)
	if err != nil {
		return err
	}
	p.hasBegun = true
	if err := p.replace(p.duringTurn(lasting), old); err != nil {
		return err
	}
	if p.Claim.Owner.IsJob() {
		// A task that has been stopped can save nothing. Its retry publishes again.
		if err := sdk.Save(ctx, fieldloss.In(ctx).Counters()); err != nil && ctx.Err() == nil {
			return err
		}
	}
	stopHeartbeat()
	return p.succeed(lasting)
}

// outlast returns a context that ignores a cancellation and a shutdown. It still ends if the task is
// given to another attempt, which will finish the export.
func (p *Publication) outlast(ctx context.Context) (context.Context, func()) {
	lasting, cancel := context.WithCancelCause(store.WithoutRecheck(context.WithoutCancel(ctx)))
	stop := context.AfterFunc(ctx, func() {
		cause := context.Cause(ctx)
		if p.Claim.Owner.IsJob() && !claim.IsFinal(ctx, nil) && !errors.Is(cause, sdk.ErrDraining) {
			cancel(cause)
		}
	})
	return lasting, func() {
		stop()
		cancel(nil)
	}
}

func (p *Publication) admit(ctx context.Context) error {
	p.isAdmitted = true
	if err := p.checkDataSet(ctx, p.Scope); err != nil {
		return err
	}
	if err := p.Admit(ctx); err != nil {
		return err
	}
	return p.admitJob(ctx, p.Scope)
}

// prepare does all that can fail or take long before the first change. It returns the old files.
func (p *Publication) prepare(ctx context.Context) (old contents, err error) {
	if err := p.Prepare(ctx); err != nil {
		return old, err
	}
	if p.Claim.Owner.IsJob() {
		if err := p.stageMissing(ctx); err != nil {
			return old, err
		}
	}
	if old, err = p.contents(ctx, p.Scope); err != nil {
		return old, err
	}
	hasFound, err := p.discardEnded(ctx, old)
	if err == nil && hasFound { // their export may have published some of them meanwhile
		old, err = p.contents(ctx, p.Scope)
	}
	if err != nil {
		return old, err
	}
	if _, isBucket := p.Store.(store.Stager); isBucket {
		if err := p.stageLists(ctx, old); err != nil {
			return old, err
		}
	}
	if err := p.checkSpelling(old); err != nil {
		return old, err
	}
	return old, context.Cause(ctx)
}

func (p *Publication) eachPartition(ctx context.Context, f func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(parallelWrites)
	for i := range p.Partitions {
		all.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return f(ctx, i)
		})
	}
	return all.Wait()
}

// stageMissing stages the partitions that are not, or no longer.
func (p *Publication) stageMissing(ctx context.Context) error {
	isIntact := make([]bool, len(p.Staged))
	err := store.Concurrently(len(p.Staged), func(i int) (err error) {
		isIntact[i], err = p.isIntact(ctx, p.Staged[i])
		return err
	})
	if err != nil {
		return err
	}
	return p.eachPartition(ctx, func(ctx context.Context, i int) (err error) {
		if !isIntact[i] {
			p.Staged[i], err = p.Stage(ctx, p.Partitions[i])
		}
		return err
	})
}

// stageLists adds the lists of parts as a further partition.
func (p *Publication) stageLists(ctx context.Context, old contents) error {
	content := p.listsOf(p.files(), old.lists)
	lists := func(context.Context) (Content, error) { return content, nil }
	staged, err := p.Stage(ctx, lists)
	p.Partitions = append(slices.Clip(p.Partitions), lists)
	p.Staged = append(p.Staged, staged)
	return err
}

// changing returns the files that the export will write or delete.
func (p *Publication) changing(old contents) []string {
	names := old.partNames()
	for _, f := range p.files() {
		names = append(names, f.Name)
	}
	return names
}

func (p *Publication) checkSpelling(old contents) error {
	if !p.isLocal() {
		return nil
	}
	spelling := Spelling{}
	for _, name := range p.changing(old) {
		if err := spelling.Check(os.DirFS(p.Folder), name); err != nil {
			return err
		}
	}
	return nil
}

// replace makes all changes but the writing of _SUCCESS.
func (p *Publication) replace(ctx context.Context, old contents) error {
	markers := markersOf(p.changing(old))
	isPublished := make([]bool, len(p.Partitions))
	for try := 1; ; try++ {
		err := p.mark(ctx, markers)
		if err == nil {
			err = p.publishAll(ctx, isPublished)
		}
		if err == nil {
			err = p.deleteOld(ctx, old, markers)
		}
		if err == nil || try == maxTries || claim.IsFinal(ctx, err) || claim.Sleep(ctx, tryPause) != nil {
			return err
		}
	}
}

// publishAll publishes the partitions that an earlier try has not.
func (p *Publication) publishAll(ctx context.Context, isPublished []bool) error {
	isLost := make([]bool, len(p.Partitions))
	err := store.Concurrently(len(p.Partitions), func(i int) error {
		if isPublished[i] || slices.ContainsFunc(p.Staged[i].Files, File.isUnstaged) {
			return nil
		}
		err := p.publishStaged(ctx, p.Staged[i])
		isPublished[i] = err == nil
		if isLost[i] = errors.Is(err, fs.ErrNotExist); isLost[i] {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return p.eachPartition(ctx, func(ctx context.Context, i int) error {
		if isPublished[i] {
			return nil
		}
		err := p.rewrite(ctx, i, isLost[i])
		isPublished[i] = err == nil
		return err
	})
}

// rewrite publishes a partition from the table. That one of its files is lost may mean that an earlier
// request has published it, but a part of the same size could as well be another export's.
func (p *Publication) rewrite(ctx context.Context, i int, isLost bool) error {
	if isLost {
		staged, err := p.Stage(ctx, p.Partitions[i])
		if err != nil {
			return err
		}
		p.Staged[i] = staged
	}
	// Any export that takes the turn after this check finds the staged files, and discards them.
	if err := p.Claim.Check(ctx); err != nil {
		return err
	}
	files := p.Staged[i].Files
	if err := p.publishStaged(ctx, p.Staged[i]); err != nil || !slices.ContainsFunc(files, File.isUnstaged) {
		return err
	}
	return p.Partitions[i].use(ctx, func(content Content) error { return p.writeInPlace(ctx, files, content) })
}
