package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// reduceOutput is the result of a reduce task.
type reduceOutput struct {
	Work workspace `json:"work"`
	Part Part      `json:"part"`
	// N and Mapped are copied from the reduceInput.
	N      int             `json:"n,omitempty"`
	Mapped Counters        `json:"mapped,omitzero"`
	Stats  *mapreduce.Task `json:"stats,omitempty"`
	codec.RowTypes
}

// maxRemaps is how many times one reduce task recomputes the same lost run.
const maxRemaps = 3

// reducePartition is the reduce task. If the file of a run is lost or damaged, it maps that split
// again and starts over.
func (p *program) reducePartition(ctx context.Context, s reduceInput) (reduceOutput, error) {
	store, err := s.Work.open(ctx)
	if err != nil {
		return reduceOutput{}, err
	}
	runs, types, err := s.extents(ctx, store)
	if err != nil {
		return reduceOutput{}, err
	}
	losses := map[int]int{}
	for {
		made, err := p.reduceRuns(ctx, store, s, runs, types)
		bad, ok := errors.AsType[*spill.FileError](err)
		if !ok || !isLost(bad) || ctx.Err() != nil {
			return made, err
		}
		n := slices.IndexFunc(runs, func(e extent) bool { return e.Name == bad.Name })
		if n < 0 { // a temporary file, or a table that the reducer reads
			return made, err
		}
		if losses[n]++; losses[n] > maxRemaps {
			return reduceOutput{}, fmt.Errorf("the data store keeps losing files: %w", err)
		}
		lost, err := s.run(ctx, store, n)
		if err != nil {
			return reduceOutput{}, err
		}
		lost.Part.Name = bad.Name // it may already be a replacement
		sdk.Log(ctx).Warn("a file of the store is lost or damaged: its split is mapped again", "split", lost.Split.N, "error", bad.Error())
		if err := invalidate(ctx, store, bad.Name); err != nil {
			return reduceOutput{}, err
		}
		part, err := p.remap(ctx, store, &lost, losses[n])
		if err != nil {
			return reduceOutput{}, err
		}
		runs[n] = extentOf(&part.Part, s.From, s.To)
		types[part.Name] = part.RowTypes
	}
}

// typedPart describes the replacement of a lost run.
type typedPart struct {
	Part
	codec.RowTypes
}

// remap recomputes a lost run, or returns the replacement that another reduce task has already
// written.
func (p *program) remap(ctx context.Context, blobs Store, lost *run, loss int) (typedPart, error) {
	s := lost.Split
	// A restored cluster shares the directory, and its workers may run other code.
	note := s.Work.temporary("again-%d-%08x", s.N, crc32.Checksum([]byte(taskCluster(ctx)), castagnoli))
	var part typedPart
	if file, err := blobs.Read(ctx, note, 0, -1); err == nil {
		doc, err := io.ReadAll(file)
		valid := errors.Join(err, file.Close()) == nil && json.Unmarshal(doc, &part) == nil
		if valid && part.Name != lost.Part.Name && (lost.Lines != nil || slices.Equal(part.Rows, lost.Part.Rows)) {
			return part, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return typedPart{}, err
	}
	made, err := p.runSplit(ctx, blobs, s, s.Work.temporary("run-%d-%x-%d", s.N, sdk.Fence(ctx), loss))
	if err != nil {
		return typedPart{}, err
	}
	// Other reduce tasks may have read the lost run, so the replacement must match it.
	part = typedPart{made.Part, made.RowTypes}
	if !slices.Equal(made.records(), lost.records()) {
		return typedPart{}, sdk.Permanent(fmt.Errorf("split %d produced different keys when it was mapped again: "+
			"the mapper must be deterministic; submit the job again", s.N))
	}
	doc, err := json.Marshal(part)
	if err == nil {
		err = store.WriteFile(ctx, blobs, note, doc, false)
	}
	return part, err
}

// reduceRuns writes one partition of the result.
func (p *program) reduceRuns(
	ctx context.Context, blobs Store, s reduceInput, runs []extent, types map[string]codec.RowTypes,
) (reduceOutput, error) {
	ctx, meter := newMeter(s.Work.withParams(ctx, blobs))
	m, done, err := mergeExtents(ctx, blobs, runs, p.runAdapter(types))
	defer done()
	if err != nil {
		return reduceOutput{}, err
	}
	name := fmt.Sprintf("%spart-%03d-%x", s.Work.Dir, s.From, sdk.Fence(ctx))
	to, err := store.CreateDurable(ctx, blobs, name)
	if err != nil {
		return reduceOutput{}, fmt.Errorf("write to the store: %w", err)
	}
	defer to.Abort()
	w := spill.NewWriter(to, name)
	w.SetSchemas(p.keys.Schema, p.results.Schema)
	var counters Counters
	var largest largestKey
	if p.stream == nil {
		err = p.checked().reduceBuckets(ctx, s, m, w, &largest)
		counters.BytesWritten = w.RawBytes
	} else {
		var records int64
		for i := range runs {
			records += sum(runs[i].Rows)
		}
		err = p.stream.with(ctx, func(pipeline *Pipeline) (err error) {
			counters.BytesWritten, err = pipeline.reduce(ctx, m, records, w)
			return err
		})
	}
	if err != nil {
		return reduceOutput{}, err
	}
	counters.RecordsWritten = sum(w.Part.Rows)
	counters.FilesWritten = min(counters.RecordsWritten, 1)
	stats, err := meter.stats(ctx, counters)
	if err != nil {
		return reduceOutput{}, err
	}
	stats.Input = largest.describe()
	return reduceOutput{s.Work, Part(w.Part), s.N, s.Mapped, stats, codec.TypesOf(p.keys, p.results)}, to.Commit(true)
}

// reduceBuckets reduces the partition's buckets one by one. A Sort copies their records instead.
func (p *program) reduceBuckets(ctx context.Context, s reduceInput, m *spill.Merger, w *spill.Writer,
	largest *largestKey,
) error {
	reduceBucket := spill.CopyRecords
	if p.reduces() {
		reduceBucket = p.loops.reducer(ctx, p, largest)
	}
	for bucket := s.From; bucket < s.To; bucket++ {
		if err := m.WriteBuckets(w, 1, reduceBucket); err != nil {
			return err
		}
		sdk.Progress(ctx, int64(bucket-s.From+1), int64(s.To-s.From), "buckets")
	}
	return nil
}

//go:noinline
func (f *userFuncs[In, K, V, Out]) reducer(ctx context.Context, p *program, largest *largestKey,
) func(*spill.Merger, *spill.Writer) error {
	g := &group[K, V]{ctx: ctx, keys: p.keys, values: p.values.WithArena().Read, ordered: p.order != nil}
	reduce, values := f.reduce(), g.all
	var encoded []byte
	var out Out
	reduceBucket := func(m *spill.Merger, w *spill.Writer) error {
		g.from = m
		emit := func(row Out) {
			if g.err != nil {
				return
			}
			out = row
			if encoded, g.err = p.results.Append(encoded[:0], unsafe.Pointer(&out)); g.err == nil {
				g.err = w.Add(g.key, encoded)
			}
			if g.err != nil {
				g.err = fmt.Errorf("key %s: %w", keyText(g.read.key), g.err)
			}
		}
		for m.First() != nil {
			key, err := g.begin()
			if err != nil {
				return err
			}
			before := g.n
			err = reduce(ctx, key, values, emit)
			g.end()
			if g.err != nil { // a result computed from only some of the values is invalid
				return g.err
			}
			if err != nil {
				return fmt.Errorf("key %s: %w", keyText(key), err)
			}
			if records := g.n - before; records > largest.records {
				*largest = largestKey{key: key, records: records}
			}
		}
		return nil
	}
	// Like mapping.feed, this locates a panic and does not recover.
	return func(m *spill.Merger, w *spill.Writer) error {
		returned := false
		defer func() {
			if !returned {
				worker.LocatePanic(ctx, describeKey(g.read.key))
			}
		}()
		err := reduceBucket(m, w)
		returned = true
		return err
	}
}

// group iterates over the values of one key for a reducer.
type group[K, V any] struct {
	ctx    context.Context
	from   *spill.Merger
	keys   *codec.Codec
	values func(from []byte, v unsafe.Pointer) error // the decoder of V
	// If ordered is set, the records of a key are those whose stored keys begin with shared.
	ordered bool
	shared  []byte
	key     []byte
	prefix  uint64
	at      *spill.Cursor // the next record; nil at the group's end
	n       int
	used    bool // the reducer has begun to iterate
	err     error
	// read holds the decoded key and value. Taking the address of local variables instead would
	// allocate.
	read struct {
		key   K
		value V
	}
}

func (g *group[K, V]) begin() (K, error) {
	g.at, g.used = g.from.First(), false
	if g.ordered {
		g.shared = append(g.shared[:0], spill.GroupOf(g.at.Key)...)
		g.key = g.keys.Undelimited(g.shared)
	} else {
		g.key, g.prefix = append(g.key[:0], g.at.Key...), g.at.Prefix
	}
	err := g.keys.Read(g.key, unsafe.Pointer(&g.read.key))
	return g.read.key, err
}

// next advances to the group's next record.
func (g *group[K, V]) next() {
	if g.ordered {
		g.err = g.from.Next()
		if g.at = g.from.First(); g.at != nil && !bytes.HasPrefix(g.at.Key, g.shared) {
			g.at = nil
		}
	} else {
		g.at, g.err = g.from.NextOf(g.prefix, g.key)
	}
	g.n++
	if g.n%checkInterval == 0 && g.err == nil {
		g.err = context.Cause(g.ctx)
	}
}

// all yields the group's values. It may be called once, and stops early if it sets g.err.
func (g *group[K, V]) all(yield func(V) bool) {
	if g.used && g.err == nil {
		g.err = sdk.Permanent(fmt.Errorf("%s: the reducer iterates over its values twice: "+
			"keep them with slices.Collect", describeKey(g.read.key)))
	}
	g.used = true
	for g.at != nil && g.err == nil {
		if g.err = g.values(g.at.Value, unsafe.Pointer(&g.read.value)); g.err == nil {
			g.next()
		}
		if g.err != nil || !yield(g.read.value) {
			return
		}
	}
}

// end skips the values that the reducer has not consumed.
func (g *group[K, V]) end() {
	for g.at != nil && g.err == nil {
		g.next()
	}
}
