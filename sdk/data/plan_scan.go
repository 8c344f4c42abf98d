package data

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

// Cutting a CSV file and sampling the keys of a Sort both read records, so parallel tasks do that
// before the plan:
//
//	list -> scan (each) -> plan -> map (each) -> ...
//
// The scans leave their results in the store, and the plan treats them as a cache: it computes what
// is missing or out of date. That keeps release 0.4 working. Its graphs have no scans, and for its
// workers the first two steps are plans of an empty source.

const listStep = "list"

func scanDir(ctx context.Context) string { return dirOf(ctx, "scans") }

// scanOrder says what a scan task does with a piece.
type scanOrder struct {
	// Cut is the size of the ranges to cut the file into, or 0.
	Cut int64 `json:"cut,omitempty"`
	// Places is at how many places the piece is sampled, and Scale for how many like it it stands.
	Places int64   `json:"places,omitempty"`
	Scale  float64 `json:"scale,omitempty"`
}

// scanResult is what scan tasks have found. It is stored as JSON, followed by a checksum.
type scanResult struct {
	Of      int                `json:"of"`   // the number of scan tasks
	Cuts    map[string]fileCut `json:"cuts"` // by piece.fileID
	Sampled bool               `json:"sampled"`
	Keys    []weightedKey      `json:"keys"`
	Order   string             `json:"order,omitempty"` // workspace.Order
}

// fileCut is the result of cutFile for one version of a file.
type fileCut struct {
	Stamp  stamp              `json:"stamp"`
	Ranges []textformat.Range `json:"ranges"`
}

// fileID identifies a file with everything that decides where its rows begin.
func (p *piece) fileID() string {
	return fmt.Sprintf("%q %s %v %s", p.Path, p.Format, p.recordType(), p.Options.identity())
}

// rangesFor returns the ranges if the file is unchanged or has only grown, and otherwise nil.
func (c fileCut) rangesFor(ctx context.Context, whole piece) []textformat.Range {
	if len(c.Ranges) == 0 || c.Stamp == *whole.Stamp {
		return c.Ranges
	}
	// Growth could change the dialect that is detected in a small file.
	if c.Stamp.Sample == 0 || whole.Size <= c.Stamp.Size || c.Stamp.Size < minSplitBytes {
		return nil
	}
	whole.Stamp = &c.Stamp
	if in, err := openInput(ctx, &whole); err != nil || in.close() != nil {
		return nil
	}
	ranges := slices.Clone(c.Ranges)
	ranges[len(ranges)-1].To = whole.Size
	return ranges
}

// addScans adds the steps "list" and "scan". A scan may fail: the plan or a map task then meets the
// same error, under the job's own rules for retries and tolerated failures.
func (p *program) addScans(in sdk.Ref[sourceSpec], plan *sdk.Task[planInput, []split]) sdk.Anchor {
	fields := []sdk.Field[planInput]{sdk.Into(in, func(in *planInput) *sourceSpec { return &in.List })}
	if p.order != nil {
		order := sdk.Const(in, p.order.TypeName())
		fields = append(fields, sdk.Into(order, func(in *planInput) *string { return &in.Order }))
	}
	wrapped := sdk.Join(fields...)
	return sdk.EachSettled(recast[[]planInput](sdk.Then(wrapped, plan, sdk.StepName(listStep))), plan,
		sdk.StepName("scan"), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5, First: 250 * time.Millisecond, CrashLimit: 10}))
}

func (pl *planner) mayScan() bool {
	return pl.kind == kindSort || slices.ContainsFunc(pl.source.Inputs, func(in Input) bool { return needsScan(in.Format, pl.splitter.numbered) })
}

// listScans returns the inputs of the scan tasks.
func (p *program) listScans(ctx context.Context, in sourceSpec, order string) ([]split, error) {
	pl, err := p.newPlanner(ctx, in, scanDir(ctx))
	if err != nil || (!pl.mayScan() && !p.lacksOrder(order)) {
		return nil, err
	}
	pl.splitter.deferScans = true
	all, err := pl.splitter.cut(ctx, pl.source.Inputs, in.SplitBytes)
	if err != nil {
		return nil, err
	}
	if p.kind == kindSort {
		if bounds, err := pl.cachedBounds(ctx, all); err != nil {
			return nil, err
		} else if bounds == nil {
			orderSamples(all, pl.places(all))
		}
	}
	var scans [][]piece
	for _, pieces := range all {
		if pieces = slices.DeleteFunc(pieces, func(p piece) bool { return p.Scan == scanOrder{} }); len(pieces) > 0 {
			scans = append(scans, pieces)
		}
	}
	if p.lacksOrder(order) {
		pl.work.Order = order
		scans = append(scans, nil)
	}
	if len(scans) == 0 {
		return nil, nil
	}
	// An earlier run may have failed.
	if _, err := mapreduce.ClearJob(ctx, pl.store, pl.work.Dir, taskCluster); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", pl.work.Store, err)
	}
	splits, err := pl.writeSplits(ctx, scans)
	for i := range splits {
		splits[i].Scans = len(splits)
	}
	return splits, err
}

// scan carries out the scan orders of a split.
func (p *program) scan(ctx context.Context, s split) error {
	blobs, err := s.Work.open(ctx)
	if err != nil {
		return err
	}
	pieces, err := s.pieces(ctx, blobs, p.input)
	if err != nil {
		return err
	}
	result := scanResult{Of: s.Scans, Cuts: map[string]fileCut{}, Order: s.Work.Order}
	for _, file := range pieces {
		result.Sampled = result.Sampled || file.Scan.Places > 0
		if file.Scan.Cut > 0 {
			ranges, err := cutFile(ctx, file, file.Scan.Cut, true)
			if err != nil {
				return err
			}
			result.Cuts[file.fileID()] = fileCut{*file.Stamp, ranges}
		}
	}
	if result.Keys, err = p.sampleSplit(s.Work.withParams(ctx, blobs), s.N, pieces); err != nil {
		return err
	}
	doc, err := json.Marshal(result)
	if err != nil {
		return err
	}
	doc = binary.BigEndian.AppendUint32(doc, crc32.Checksum(doc, castagnoli))
	return store.WriteFile(ctx, blobs, fmt.Sprint(s.Work.Dir, "scan-", s.N), doc, false)
}

// readScans merges the results of the scan tasks, except for lost ones.
func readScans(ctx context.Context, blobs Store) (all scanResult, err error) {
	var names []string
	for e, err := range blobs.List(ctx, scanDir(ctx)+"scan-") {
		if err != nil {
			return all, fmt.Errorf("read the store: %w", err)
		}
		names = append(names, e.Name)
	}
	results := make([]scanResult, len(names))
	err = store.Concurrently(len(names), func(i int) error { return results[i].read(ctx, blobs, names[i]) })
	all.Cuts = map[string]fileCut{}
	for _, r := range results {
		maps.Copy(all.Cuts, r.Cuts)
		all.Order = cmp.Or(all.Order, r.Order)
		all.Keys, all.Sampled = append(all.Keys, r.Keys...), all.Sampled || r.Sampled
	}
	// A partial sample of ordered input would lack whole ranges of keys.
	if all.Sampled && slices.ContainsFunc(results, func(r scanResult) bool { return r.Of != len(results) }) {
		sdk.Log(ctx).Warn("some scans are missing, so the plan takes a smaller sample, and partitions may be uneven")
		all.Sampled = false
	}
	return all, err
}

func (r *scanResult) read(ctx context.Context, store Store, name string) error {
	file, err := store.Read(ctx, name, 0, -1)
	if isLost(err) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	doc, err := io.ReadAll(file)
	if end := len(doc) - 4; err == nil && end > 0 && binary.BigEndian.Uint32(doc[end:]) == crc32.Checksum(doc[:end], castagnoli) {
		return json.Unmarshal(doc[:end], r)
	}
	return err
}
