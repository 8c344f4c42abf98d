package data

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// split is the input of a map task.
type split struct {
	Work   workspace   `json:"work"`
	N      int         `json:"n"`
	Pieces storedValue `json:"pieces"`
	// FirstPiece is the number of pieces in earlier splits. Plans of release 0.3 leave it at 0.
	FirstPiece int `json:"first_piece,omitempty"`
	// Bytes is the size of the pieces, for progress bars.
	Bytes int64 `json:"bytes,omitempty"`
	// EmptyFiles is the number of empty input files in the whole job. Only the first split has it,
	// and counts them as read.
	EmptyFiles int64 `json:"empty_files,omitempty"`
	// IgnoredFiles is the same for system files.
	IgnoredFiles int64 `json:"ignored_files,omitempty"`
	// Scans is the number of scan tasks, in their inputs.
	Scans int `json:"scans,omitempty"`
}

// planInput is the input of the plan task: a Source, a split to scan, or a Source to list.
type planInput struct {
	sourceSpec
	split
	List sourceSpec `json:"list,omitzero"`
	// Order accompanies List, and names the type by which the submitter's declaration orders values.
	// The inputs of later steps have no room for it that release 0.5 would accept, so a scan passes
	// it on to the plan.
	Order string `json:"order,omitempty" fanfold:"shapeless"`
}

// prepare is the plan task, which runs the steps "list", "scan" and "plan". The first and last read
// only listings and headers. A scan reads a sampled file whole if it cannot seek in it. If scans
// have failed, "plan" cuts the files itself and takes a smaller sample.
func (p *program) prepare(ctx context.Context, in planInput) ([]split, error) {
	if in.Work.Dir != "" {
		return nil, p.scan(ctx, in.split)
	}
	if path.Base(sdk.Info(ctx).Step) != listStep || in.Inputs != nil {
		return p.plan(ctx, in.sourceSpec)
	}
	scans, err := p.listScans(ctx, in.List, in.Order)
	if sdkInternals.IsPermanent(err) || (err == nil && scans == nil) { // the step "plan" reports such an error
		return []split{}, nil
	}
	return scans, err
}

// planner holds what the steps "list" and "plan" have in common.
type planner struct {
	*program
	source   sourceSpec
	store    Store
	work     workspace
	splitter splitter
	values   valueWriter
}

// newPlanner validates the job and opens its store.
func (p *program) newPlanner(ctx context.Context, in sourceSpec, dir string) (*planner, error) {
	if err := cmp.Or(p.runKeys().Err, p.values.Err, p.results.Err); err != nil {
		return nil, err
	}
	address, err := Address()
	if err != nil {
		return nil, err
	}
	store, err := Open(address)
	if err != nil {
		return nil, invalidStore(err)
	}
	if in.Bad.Max < 0 || in.Bad.Share < 0 || in.Bad.Share > 1 {
		return nil, sdk.Permanent(fmt.Errorf("invalid BadRecords %+v: Max must not be negative, and Share must be between 0 and 1", in.Bad))
	}
	in.Inputs = in.inputs()
	if err := inferFormats(in.Inputs, p.input); err != nil {
		return nil, err
	}
	if p.kind == kindJoin { // odd paths are on the left; see joiner
		slices.SortStableFunc(in.Inputs, func(a, b Input) int { return b.Side%2 - a.Side%2 })
	}
	w := workspace{Store: address, Dir: dir, Buckets: minBuckets, Bad: in.Bad}
	// Give every partition the same number of buckets.
	if n := p.partitions; n > 0 {
		w.Buckets = (minBuckets + n - 1) / n * n
	}
	pl := &planner{program: p, source: in, store: store, work: w, values: valueWriter{name: w.temporary("plan-%x", sdk.Fence(ctx))},
		splitter: splitter{record: p.input, stable: p.reuse != nil, combined: p.combines(), numbered: in.Bad != BadRecords{}}}
	pl.splitter.distinct = p.stream != nil
	params, err := valuesOf(in.Params)
	if len(params) > 0 {
		pl.work.Params, err = pl.values.add(params)
	}
	return pl, err
}

// plan lists the input, divides it into splits and prepares the job's directory.
func (p *program) plan(ctx context.Context, in sourceSpec) ([]split, error) {
	pl, err := p.newPlanner(ctx, in, planDir(ctx))
	if err != nil {
		return nil, err
	}
	w, c := &pl.work, &pl.splitter
	var scanned scanResult
	if p.stream != nil {
		w.Buckets, c.processPerFile, err = p.stream.settings(ctx, pl.source.Inputs)
	} else if pl.mayScan() || p.kind == kindMapReduce || p.kind == kindGroup {
		scanned, err = readScans(ctx, pl.store)
		w.Order = scanned.Order
		w.Scanned = pl.mayScan() || w.Order != ""
	}
	if err != nil {
		return nil, err
	}
	c.cuts = scanned.Cuts
	pieces, err := c.cut(ctx, pl.source.Inputs, in.SplitBytes)
	if err != nil {
		return nil, err
	}
	if err := checkSubmittedFiles(ctx, pl.source, c.found); err != nil {
		return nil, err
	}
	if err := pl.carrySkipped(ctx); err != nil {
		return nil, err
	}
	// A streaming job's reducers run for empty input too, and only a split can carry a count.
	if len(pieces) == 0 && (p.stream != nil || w.Carried.Skipped > 0) {
		pieces = [][]piece{nil}
	}
	if p.reuse != nil {
		pl.hashParams(ctx)
		if _, err := OpenShelf(ctx, pl.store, p.name, *p.reuse); err != nil {
			return nil, err
		}
	}
	if p.kind == kindSort {
		err = pl.chooseBounds(ctx, pieces, scanned)
	} else if (p.kind == kindGroup || p.kind == kindJoin) && p.partitions == 0 && totalSize(pieces) >= largeInputBytes {
		w.Buckets = maxPartitions
	}
	if err != nil {
		return nil, err
	}
	splits, err := pl.writeSplits(ctx, pieces)
	if err != nil {
		return nil, err
	}
	if len(splits) > 0 {
		splits[0].EmptyFiles, splits[0].IgnoredFiles = c.empty, c.ignored
	}
	sdk.Log(ctx).Info("planned", "splits", len(splits), "store", w.Store)
	return splits, nil
}

// writeSplits stores what tasks need to read the pieces, and returns the inputs of those tasks.
func (pl *planner) writeSplits(ctx context.Context, pieces [][]piece) ([]split, error) {
	w, splits, first := pl.work, make([]split, len(pieces)), 0
	for n := range pieces {
		doc, err := pl.values.add(pieces[n])
		if err != nil {
			return nil, err
		}
		splits[n] = split{Work: w, N: n, Pieces: doc, FirstPiece: first, Bytes: sizeOf(pieces[n])}
		first += len(pieces[n])
	}
	err := w.hold(ctx, pl.store)
	if err == nil {
		err = cmp.Or(pl.values.write(ctx, pl.store), w.recordInputs(ctx, pl.store, pieces))
	}
	if err == nil {
		err = store.WriteFile(ctx, pl.store, w.temporary(marker), []byte(sdk.Info(ctx).Workflow+"\n"), true)
	}
	if err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", w.Store, err)
	}
	return splits, nil
}

func totalSize(splits [][]piece) (size int64) {
	for _, pieces := range splits {
		size += sizeOf(pieces)
	}
	return size
}
