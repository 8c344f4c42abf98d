package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Table is the result of a [MapReduce]: key-value rows in files of the store. The value itself is a
// small reference. It can be passed on, saved, and read by any process that can reach the store,
// for as long as the cluster retains its job.
type Table[K comparable, V any] struct{ Stored }

// Stored holds the location of a table's files.
type Stored struct {
	Store string `json:"store,omitempty"`
	Dir   string `json:"dir,omitempty"`
	// Ordered reports that the parts are range-partitioned, as after a Sort. Otherwise keys are
	// hash-partitioned, and only each bucket is sorted.
	Ordered bool   `json:"ordered,omitempty"`
	Rows    int64  `json:"rows"`
	Bytes   int64  `json:"bytes"` // as stored
	Parts   []Part `json:"parts"`
	// Skipped is the number of bad records that [Source.SkipBad] has left out, in this job and in
	// those whose tables were its input.
	Skipped int64 `json:"skipped,omitempty"`
	// SkippedFile is the path of a JSON Lines file with the place, reason and text of each. It is
	// kept as long as the table.
	SkippedFile string `json:"skipped_file,omitempty"`
	// Counters are the totals of the job's tasks.
	Counters Counters `json:"counters,omitzero"`
	// KeyType and ValueType name the encodings of the rows, for readers with other types or none.
	// A table of release 0.2 lacks them. To print it, set KeyType to string, int, uint, float32 or
	// float64, and ValueType to one of those, bytes, []string, []int, none (for struct{}) or json.
	KeyType   string `json:"key_type,omitempty"`
	ValueType string `json:"value_type,omitempty"`
}

// Part describes one file of sorted records in the store, which is divided into buckets.
type Part struct {
	Format int     `json:"format"` // 1, or 2 if it has a schema
	Name   string  `json:"name"`
	Sizes  []int64 `json:"sizes"` // per bucket, in bytes
	Rows   []int64 `json:"rows"`  // per bucket
	// Keys and Values are the schemas of composite types.
	Keys   string `json:"keys,omitempty"`
	Values string `json:"values,omitempty"`
}

// Row is a key with its value.
type Row[K comparable, V any] struct {
	Key   K `json:"key"`
	Value V `json:"value"`
}

// All yields the rows in key order. A lost or damaged file yields an error, so a loop that sees no
// error has seen every row.
func (t Table[K, V]) All(ctx context.Context) iter.Seq2[Row[K, V], error] {
	return func(yield func(Row[K, V], error) bool) {
		keys, values := codec.ForKey[K](), codec.ForValue[V]()
		var row Row[K, V]
		for c, err := range t.converted(ctx, keys.Untyped, values.Untyped) {
			if err == nil {
				err = errors.Join(keys.Read(c.Key, &row.Key), values.Read(c.Value, &row.Value))
			}
			if err != nil {
				yield(Row[K, V]{}, t.unreadable(err))
				return
			}
			if !yield(row, nil) {
				return
			}
		}
	}
}

func (t *Stored) unreadable(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("the table's data store %s is unreachable, or its files were deleted: "+
			"they expire with their job, whose retention sdk.Retain extends: %w", t.Store, err)
	}
	return fmt.Errorf("read table: %w", err)
}

// Source returns the table as the input of another MapReduce.
func (t Table[K, V]) Source() Source[Row[K, V]] {
	t.Counters.Noticed = nil // see withoutNotices
	return Source[Row[K, V]]{Inputs: []Input{{Format: "table", Table: &t.Stored}}}
}

// From is [Table.Source] for a workflow's graph: it makes one job's table the input of the next. It
// runs no task and copies no data.
func From[K comparable, V any](table sdk.Ref[Table[K, V]]) sdk.Ref[Source[Row[K, V]]] {
	return recast[Source[Row[K, V]]](sourceOf(recast[*Stored](table)))
}

// tablePlaceholder is the pattern of the input that stands for Source.Table, because a graph cannot
// put a result into a list. It makes a worker of release 0.4 fail instead of reading nothing.
const tablePlaceholder = "needs-release-0.5://"

//go:noinline
func sourceOf(table sdk.Ref[*Stored], more ...sdk.Field[sourceSpec]) sdk.Ref[sourceSpec] {
	inputs := sdk.Const(table, []Input{{Format: "table", Pattern: tablePlaceholder}})
	return sdk.Join(append(more,
		sdk.Into(table, func(s *sourceSpec) **Stored { return &s.Table }),
		sdk.Into(inputs, func(s *sourceSpec) *[]Input { return &s.Inputs }))...)
}

// Remove deletes the table's files now, even if a job still needs them. Otherwise they are deleted
// after the last job that holds the table is purged.
//
// If another cluster holds the table, such as a restored copy of this one, Remove only logs a
// warning. Outside a task it cannot tell which cluster is the caller's, so it deletes a table that
// only one cluster holds.
func (t Table[K, V]) Remove(ctx context.Context) error { return t.remove(ctx) }

func (t *Stored) remove(ctx context.Context) error {
	if t.Dir == "" {
		return nil
	}
	if !mapreduce.IsJobDir(t.Dir) {
		return fmt.Errorf("%q is not a job's directory: the table was not produced by a MapReduce", t.Dir)
	}
	store, err := Open(t.Store)
	if err != nil {
		return err
	}
	var caller mapreduce.Caller
	log := slog.Default()
	if worker.InTask(ctx) {
		caller = taskCluster
		log = sdk.Log(ctx)
	}
	shared, err := mapreduce.ClearJob(ctx, store, t.Dir, caller)
	if shared {
		log.Warn("the table is not removed: "+sharedNotice, "store", t.Store, "dir", t.Dir)
	}
	return err
}

// sharedNotice explains why files were not deleted.
const sharedNotice = "another cluster may hold the job's files; if it is permanently gone, call data.Forget"

// converted yields the records in key order, in the encodings of the given codecs.
//
//go:noinline
func (t *Stored) converted(ctx context.Context, keys, values *codec.Codec) iter.Seq2[*spill.Cursor, error] {
	return t.records(ctx, codec.AdapterOf(keys, values, t.types()))
}

// records yields the stored records in key order.
//
//go:noinline
func (t *Stored) records(ctx context.Context, adapt codec.Adapter) iter.Seq2[*spill.Cursor, error] {
	return func(yield func(*spill.Cursor, error) bool) {
		if len(t.Parts) == 0 {
			return
		}
		store, err := Open(t.Store)
		if err != nil {
			yield(nil, err)
			return
		}
		var buckets []extent
		for i := range t.Parts {
			for bucket, size := range t.Parts[i].Sizes {
				if size > 0 {
					buckets = append(buckets, extentOf(&t.Parts[i], bucket, bucket+1))
				}
			}
		}
		together := max(1, len(buckets)) // those of a hash-partitioned table must be merged
		if t.Ordered {
			together = 1
		}
		for some := range slices.Chunk(buckets, together) {
			m, err := openExtents(ctx, store, nil, some, adapt)
			if err != nil {
				yield(nil, err)
			}
			if err != nil || !yieldAll(m, yield) {
				return
			}
		}
	}
}

// yieldAll yields the records of the merger's next bucket and closes the merger. It reports whether
// iteration should continue.
func yieldAll(m *spill.Merger, yield func(*spill.Cursor, error) bool) bool {
	defer m.Close()
	for err := m.NextBucket(); ; err = m.Next() {
		if err != nil {
			yield(nil, err)
			return false
		}
		c := m.First()
		if c == nil {
			return true
		}
		if !yield(c, nil) {
			return false
		}
	}
}

// Top returns the n rows with the greatest values according to compare, such as cmp.Compare. They
// are in descending order, with ties in key order. It reads the table once and holds at most 2n
// rows in memory. A task can use it to turn a table into a small result.
func (t Table[K, V]) Top(ctx context.Context, n int, compare func(a, b V) int) ([]Row[K, V], error) {
	top := []Row[K, V]{}
	if n <= 0 {
		return top, nil
	}
	trim := func() {
		slices.SortStableFunc(top, func(a, b Row[K, V]) int { return compare(b.Value, a.Value) })
		top = top[:min(n, len(top))]
	}
	// Once full is set, a row must exceed top[n-1] to be kept.
	full := false
	for row, err := range t.All(ctx) {
		if err != nil {
			return nil, err
		}
		if full && compare(row.Value, top[n-1].Value) <= 0 {
			continue
		}
		top = append(top, row)
		if len(top)/2 >= n {
			trim()
			full = true
		}
	}
	trim()
	return top, nil
}

// Partial returns the partitions that a running or failed job has finished so far. Each row is
// final; the keys of unfinished partitions are absent. Except for a [Map], the table is empty until
// the map phase is done.
func (r *Reduction[In, K, V, Out]) Partial(ctx context.Context, c *sdk.Client, job string) (Table[K, Out], error) {
	t, err := r.program.partial(ctx, c, job)
	return Table[K, Out]{t}, err
}

func (p *program) partial(ctx context.Context, c *sdk.Client, job string) (Stored, error) {
	if p.kind == kindMap {
		runs, err := readPartial[run](ctx, c, job, "map")
		t, mixed := p.table(partsOf(runs, recordCounts{}))
		return t, cmp.Or(err, mixed)
	}
	made, err := readPartial[reduceOutput](ctx, c, job, "reduce")
	t, mixed := p.table(made)
	return t, cmp.Or(err, mixed)
}

func readPartial[T any](ctx context.Context, c *sdk.Client, job, step string) (results []T, err error) {
	var doc bytes.Buffer
	if err = c.ReadPartial(ctx, job, step, &doc); err == nil {
		err = json.Unmarshal(doc.Bytes(), &results)
	}
	return results, err
}

// table assembles the table from the results of the reduce tasks.
func (p *program) table(made []reduceOutput) (Stored, error) {
	types, err := p.tableTypes(made)
	if err != nil {
		return Stored{}, err
	}
	t := Stored{Ordered: !p.reduces(), Parts: []Part{}, KeyType: types.KeyType, ValueType: types.ValueType}
	for _, r := range made {
		t.Counters.Add(r.Mapped)
		t.Counters.Add(countersOf(r.Stats))
		t.Store, t.Dir = r.Work.Store, r.Work.Dir
		t.Skipped = r.Work.Skipped.Skipped
		if t.Skipped > 0 {
			t.SkippedFile = store.PathIn(t.Store, r.Work.Skipped.File)
		}
		size := sum(r.Part.Sizes)
		t.Bytes += size
		for _, rows := range r.Part.Rows {
			t.Rows += rows
		}
		if size > 0 || p.stream != nil { // a streaming job's files are numbered by partition
			t.Parts = append(t.Parts, r.Part)
		}
	}
	t.Counters.Unfilled = nil
	return t, nil
}

// finish is the last task. It assembles the table and deletes the job's other files.
func (p *program) finish(ctx context.Context, made []reduceOutput) (Stored, error) {
	t, err := p.table(made)
	if err != nil || len(made) == 0 {
		return t, err
	}
	var checked Counters
	for _, r := range made {
		if err := addCounters(&checked, r.Mapped, countersOf(r.Stats)); err != nil {
			return t, err
		}
	}
	if err := made[0].Work.removeIntermediate(ctx, t.Parts); err != nil {
		return t, err
	}
	fieldloss.Log(sdk.Log(ctx), t.Counters.Notices())
	sdk.Log(ctx).Info("finished", "rows", t.Rows, "bytes", t.Bytes, "parts", len(t.Parts), "skipped", t.Skipped)
	return t, nil
}

// removeIntermediate deletes the temporary files and the output of failed attempts. It leaves them
// to the sweep if another cluster holds them, because that cluster's table looks like such output.
func (w workspace) removeIntermediate(ctx context.Context, table []Part) error {
	store, err := Open(w.Store)
	if err != nil {
		return err
	}
	w.holdOnce(ctx, store)
	keep := []string{w.Skipped.File, w.Dir + inputsFile}
	for _, part := range table {
		keep = append(keep, part.Name)
	}
	shared, err := mapreduce.ClearJob(ctx, store, w.Dir, taskCluster, keep...)
	if shared {
		sdk.Log(ctx).Info("intermediate files are kept: " + sharedNotice)
	}
	if err == nil && w.Scanned {
		_, err = mapreduce.ClearJob(ctx, store, scanDir(ctx), taskCluster)
	}
	return err
}
