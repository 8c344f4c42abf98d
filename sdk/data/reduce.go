package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mrstats"
)

// reduced is what a reduce task has made.
type reduced struct {
	Work   work          `json:"work"`
	Part   Part          `json:"part"`
	N      int           `json:"n,omitempty"`     // as in the share
	Mapped Counters      `json:"mapped,omitzero"` // as in the share
	Stats  *mrstats.Task `json:"stats,omitempty"`
}

// lossesMax is how often one run is made again for one reduce task.
const lossesMax = 3

func (p *program[In, K, V, Out]) reduceShare(ctx context.Context, s share) (reduced, error) {
	store, err := s.Work.open(ctx)
	if err != nil {
		return reduced{}, err
	}
	var runs []run
	if err := s.Runs.read(ctx, store, &runs); err != nil {
		return reduced{}, err
	}
	losses := map[int]int{}
	for {
		made, err := p.reduceRuns(ctx, store, s, runs)
		var bad *damagedFile
		if !errors.As(err, &bad) || ctx.Err() != nil {
			return made, err
		}
		if losses[bad.number]++; losses[bad.number] > lossesMax {
			return reduced{}, fmt.Errorf("the store does not keep what is written: %w", err)
		}
		sdk.Log(ctx).Warn("a file of the store is lost or damaged: its split is mapped again", "split", runs[bad.number].Split.N, "error", err.Error())
		if err := forget(ctx, store, runs[bad.number].Part.Name); err != nil {
			return reduced{}, err
		}
		if runs[bad.number].Part, err = p.again(ctx, store, &runs[bad.number], losses[bad.number]); err != nil {
			return reduced{}, err
		}
	}
}

// again makes a run again, or takes what another reduce task has made for the same reason.
func (p *program[In, K, V, Out]) again(ctx context.Context, store Store, lost *run, loss int) (Part, error) {
	s := lost.Split
	note := s.Work.temporary("again-%d", s.N)
	var part Part
	if file, err := store.Read(ctx, note, 0, -1); err == nil {
		doc, err := io.ReadAll(file)
		if err = errors.Join(err, file.Close()); err == nil && json.Unmarshal(doc, &part) == nil && part.Name != lost.Part.Name && (lost.Lines != nil || slices.Equal(part.Rows, lost.Part.Rows)) {
			return part, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return Part{}, err
	}
	made, err := p.runSplit(ctx, store, s, s.Work.temporary("run-%d-%x-%d", s.N, sdk.Fence(ctx), loss))
	if err != nil {
		return Part{}, err
	}
	if part = made.Part; !slices.Equal(made.records(), lost.records()) { // others may have read the first
		return Part{}, sdk.Permanent(fmt.Errorf("split %d has other keys than before: the mapper must give the same for the same record; submit the job again", s.N))
	}
	doc, err := json.Marshal(part)
	if err == nil {
		err = write(ctx, store, note, doc, false)
	}
	return part, err
}

// reduceRuns writes one partition of the result.
func (p *program[In, K, V, Out]) reduceRuns(ctx context.Context, store Store, s share, runs []run) (reduced, error) {
	ctx, meter := newMeter(ctx)
	adapt := adapterOf(p.keys, p.values)
	if p.stream != nil {
		adapt = func(*cursor) {}
	}
	m, done, err := openRuns(ctx, store, s, runs, adapt)
	defer done()
	if err != nil {
		return reduced{}, err
	}
	name := fmt.Sprintf("%spart-%03d-%x", s.Work.Dir, s.From, sdk.Fence(ctx))
	to, err := store.Create(ctx, name)
	if err != nil {
		return reduced{}, fmt.Errorf("write to the store: %w", err)
	}
	defer to.Abort()
	w := newFileWriter(to, name)
	w.file.describe(p.keys.schema, p.results.schema)
	var counters Counters
	if p.stream == nil {
		err = p.reduceBuckets(ctx, s, m, w)
		counters.BytesWritten = w.plain
	} else {
		var records int64
		for i := range runs {
			records += runs[i].Part.Rows[s.From]
		}
		err = p.stream.with(ctx, func(pipeline *Pipeline) (err error) {
			counters.BytesWritten, err = pipeline.reduce(ctx, m, records, w)
			return err
		})
	}
	if err != nil {
		return reduced{}, err
	}
	counters.RecordsWritten = sum(w.file.Rows)
	counters.FilesWritten = min(counters.RecordsWritten, 1)
	stats, err := meter.stats(ctx, counters)
	if err != nil {
		return reduced{}, err
	}
	return reduced{s.Work, w.file, s.N, s.Mapped, stats}, to.Commit(true)
}

func (p *program[In, K, V, Out]) reduceBuckets(ctx context.Context, s share, m *merger, w *fileWriter) (err error) {
	g := group[K, V]{ctx: ctx, from: m, keys: p.keys, values: sharing(p.values)}
	values := g.all
	var encoded []byte
	var out Out
	for bucket := s.From; bucket < s.To; bucket++ {
		if err := m.nextBucket(); err != nil {
			return err
		}
		if p.reduce == nil {
			err = copyRecords(m, w)
		}
		for p.reduce != nil && m.first() != nil {
			key, err := g.begin()
			if err != nil {
				return err
			}
			out, err = p.reduce(ctx, key, values)
			if g.end(); g.err != nil { // what was made of a part of the values is worth nothing
				return g.err
			}
			if err != nil {
				return fmt.Errorf("key %v: %w", key, err)
			}
			if encoded, err = p.results.append(encoded[:0], &out); err == nil {
				err = w.add(g.key, encoded)
			}
			if err != nil {
				return err
			}
		}
		if err == nil {
			err = w.endBucket()
		}
		if err != nil {
			return err
		}
		sdk.Progress(ctx, int64(bucket-s.From+1), int64(s.To-s.From), "buckets")
	}
	return nil
}

// group is one key with its values.
type group[K, V any] struct {
	ctx    context.Context
	from   *merger
	keys   codec[K]
	values codec[V]
	key    []byte
	prefix uint64
	at     *cursor // the next record; nil at the group's end
	n      int
	used   bool // the reducer has begun to iterate
	err    error
	read   struct { // here, for a pointer to a variable would cost an allocation
		key   K
		value V
	}
}

func (g *group[K, V]) begin() (K, error) {
	g.at, g.used = g.from.first(), false
	g.key, g.prefix = append(g.key[:0], g.at.key...), g.at.prefix
	err := g.keys.read(g.key, &g.read.key)
	return g.read.key, err
}

// next drops a record.
func (g *group[K, V]) next() {
	g.at, g.err = g.from.nextOf(g.prefix, g.key)
	if g.n++; g.n%recordsPerLook == 0 && g.err == nil {
		g.err = context.Cause(g.ctx)
	}
}

// all yields the values, once. It breaks off at an error.
func (g *group[K, V]) all(yield func(V) bool) {
	if g.used && g.err == nil {
		g.err = sdk.Permanent(fmt.Errorf("key %.100q: the reducer iterates over its values twice: keep them with slices.Collect", fmt.Sprint(g.read.key)))
	}
	g.used = true
	for g.at != nil && g.err == nil {
		if g.err = g.values.read(g.at.value, &g.read.value); g.err == nil {
			g.next()
		}
		if g.err != nil || !yield(g.read.value) {
			return
		}
	}
}

// end passes over what the reducer has not asked for.
func (g *group[K, V]) end() {
	for g.at != nil && g.err == nil {
		g.next()
	}
}

// openRuns opens the share's buckets of all runs. done closes them.
func openRuns(ctx context.Context, store Store, s share, runs []run, adapt adapter) (m *merger, done func(), err error) {
	var spills []*spill
	m = newMerger(nil)
	done = func() {
		_ = m.close()
		for _, s := range spills {
			s.remove()
		}
	}
	if len(runs) <= splitsMax {
		m, err = openSome(ctx, store, s, runs, 0)
		return m.adapt(adapt), done, err
	}
	// More than can be open at once: merged in groups first.
	var cursors []*cursor
	for from := 0; from < len(runs); from += splitsMax {
		part, err := openSome(ctx, store, s, runs[from:min(from+splitsMax, len(runs))], from)
		part.adapt(adapt)
		var spilled *spill
		if err == nil {
			spilled, err = newSpill(func(w *fileWriter) error {
				for range s.To - s.From {
					err := part.nextBucket()
					if err == nil {
						err = copyRecords(part, w)
					}
					if err == nil {
						err = w.endBucket()
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		}
		_ = part.close()
		if err != nil {
			return m, done, err
		}
		spills = append(spills, spilled)
		c, err := spilled.cursor(len(cursors))
		if err != nil {
			return m, done, err
		}
		cursors = append(cursors, c)
	}
	m = newMerger(cursors)
	return m, done, nil
}

func openSome(ctx context.Context, store Store, s share, runs []run, first int) (*merger, error) {
	var cursors []*cursor
	for i := range runs {
		part := &runs[i].Part
		from, size := span(part, s.From, s.To)
		if size == 0 {
			cursors = append(cursors, newCursor(io.NopCloser(bytes.NewReader(nil)), *part, first+i, s.From))
			continue
		}
		file, err := store.Read(ctx, part.Name, from, size)
		if err != nil {
			return newMerger(cursors), &damagedFile{first + i, fmt.Errorf("open %s: %w", part.Name, err)}
		}
		cursors = append(cursors, newCursor(file, *part, first+i, s.From))
	}
	return newMerger(cursors), nil
}

// span is where some buckets are in a file.
func span(p *Part, from, to int) (at, size int64) {
	for _, n := range p.Sizes[:from] {
		at += n
	}
	for _, n := range p.Sizes[from:to] {
		size += n
	}
	return at, size
}
