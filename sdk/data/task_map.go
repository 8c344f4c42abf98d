package data

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/combine"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// run is the result of a map task: one file with all its records, sorted within each bucket.
type run struct {
	// Split is the task's input, from which a lost file is recomputed.
	Split split `json:"split"`
	Part  Part  `json:"part"`
	// Reused is set if the file came from the cache.
	Reused  bool          `json:"reused,omitempty"`
	Tally   recordCounts  `json:"tally,omitzero"`
	Dropped droppedInputs `json:"dropped,omitempty" fanfold:"shapeless"`
	// Unfilled describes the files of which the split has only a part.
	Unfilled unfilledFiles `json:"unfilled,omitempty" fanfold:"shapeless"`
	// Lines is the number of lines in each bucket of a streaming job, where one record may stand
	// for many lines.
	Lines []int64         `json:"lines,omitempty"`
	Stats *mapreduce.Task `json:"stats,omitempty"`
	codec.RowTypes
}

// records returns how many records each bucket gives its reducer. The counts are the same on every
// run of a deterministic mapper.
func (r *run) records() []int64 {
	if r.Lines != nil {
		return r.Lines
	}
	return r.Part.Rows
}

// mapSplit is the map task.
func (p *program) mapSplit(ctx context.Context, s split) (run, error) {
	if p.lacksOrder(s.Work.Order) {
		return run{}, sdk.Permanent(fmt.Errorf("the job was submitted with an order by %.120s, which a worker "+
			"lacks: register the job that OrderValues returns", codec.ShownType(s.Work.Order)))
	}
	store, err := s.Work.open(ctx)
	if err != nil {
		return run{}, err
	}
	if p.kind == kindMap {
		return p.runSplit(ctx, store, s, fmt.Sprintf("%spart-%03d-%x", s.Work.Dir, s.N, sdk.Fence(ctx)))
	}
	if p.reuse != nil {
		return p.reuseSplit(ctx, store, s)
	}
	return p.runSplit(ctx, store, s, s.Work.temporary("run-%d-%x", s.N, sdk.Fence(ctx)))
}

// pieces loads the split's list of pieces.
func (s split) pieces(ctx context.Context, store Store, record reflect.Type) (all []piece, err error) {
	err = s.Pieces.read(ctx, store, &all)
	for i := range all {
		all[i].record = record
		if all[i].Raw != nil {
			all[i].Path = string(all[i].Raw)
		}
	}
	return all, err
}

// runSplit maps a split into a file of the given name.
func (p *program) runSplit(ctx context.Context, store Store, s split, name string) (run, error) {
	ctx, meter := newMeter(s.Work.withParams(ctx, store))
	pieces, err := s.pieces(ctx, store, p.input)
	if err != nil {
		return run{}, err
	}
	to := &lazyFile{ctx: ctx, store: store, name: name}
	defer to.abort()
	r := run{Split: s, RowTypes: codec.TypesOf(p.runKeys(), p.values)}
	w := spill.NewWriter(to, name)
	var counters Counters
	if p.stream == nil {
		m := &mapping{total: sizeOf(pieces), dropped: newDroppedInputs(s.Work.Bad), unfilled: unfilledFiles{}}
		err = p.checked().mapPieces(ctx, store, s, pieces, m, w, &counters)
		r.Tally = m.recordCounts
		r.Dropped = m.dropped
		r.Unfilled = m.unfilled
		counters.RecordsRead, counters.RecordsSkipped = r.Tally.Records, r.Tally.Skipped
	} else {
		err = p.stream.with(ctx, func(pipeline *Pipeline) (err error) {
			r.Lines, err = pipeline.mapPieces(ctx, s, pieces, w, &counters)
			return err
		})
	}
	if err != nil {
		return run{}, err
	}
	if r.Stats, err = meter.splitStats(ctx, s, pieces, counters); err != nil {
		return run{}, err
	}
	r.Part = Part(w.Part)
	return r, to.commit(p.kind == kindMap)
}

// mapPieces runs the mapper over the pieces of a split, and writes its output sorted.
func (p *program) mapPieces(
	ctx context.Context, store Store, s split, pieces []piece, m *mapping, w *spill.Writer, c *Counters,
) error {
	d, err := s.Work.partitioner(ctx, store)
	if err != nil {
		return err
	}
	m.skipper = skipper{store: store, limit: s.Work.Bad, name: s.Work.temporary("skipped-%d-%x", s.N, sdk.Fence(ctx))}
	var out mapOutput
	if p.kind == kindMap {
		out = p.writeRows(m, w)
	} else {
		out = p.loops.collect(p, m, d)
	}
	defer out.Free()
	defer m.abort()
	defer locateCombinerPanic(ctx, p.keys, out)
	for i := range pieces {
		if err := m.piece(ctx, &pieces[i]); err != nil {
			return err
		}
	}
	if err := m.commit(); err != nil {
		return fmt.Errorf("write to the store: %w", err)
	}
	*c = m.notices
	c.RecordsEmitted, err = out.Finish(w)
	if p.kind == kindMap {
		c.RecordsWritten, c.BytesWritten, c.FilesWritten = c.RecordsEmitted, w.RawBytes, min(c.RecordsEmitted, 1)
	}
	return err
}

// mapOutput is a collector without its type parameters.
type mapOutput interface {
	Finish(w *spill.Writer) (emitted int64, err error)
	Free()
	// Combining returns the encoded key for which the combiner was called and has not returned.
	Combining() (key []byte, ok bool)
}

// locateCombinerPanic names the key if the combiner has panicked. That replaces the location of the
// current record, which may have another key, since records are combined in batches.
func locateCombinerPanic(ctx context.Context, keys *codec.Codec, out mapOutput) {
	if key, ok := out.Combining(); ok {
		worker.LocatePanic(ctx, cmp.Or(describeStoredKey(keys, key), "the combiner"))
	}
}

func (f *userFuncs[In, K, V, Out]) collect(p *program, m *mapping, d spill.Partitioner) mapOutput {
	c := combine.NewCollector[K](p.keys, p.values, p.tables, d, f.combine)
	if f.order != nil {
		keys := p.runKeys()
		keys.Append = p.appendOrdered(f.order(c.Current()))
		c.Group(keys)
	}
	if p.first > 0 {
		c.KeepFirst(p.first)
	}
	m.emitted = &c.Emitted
	m.records = f.mapper(m, c.Emit, &c.Err)
	return c
}

// appendOrdered returns an encoder of grouped keys, whose second part comes from order.
func (p *program) appendOrdered(order func() unsafe.Pointer) func([]byte, unsafe.Pointer) ([]byte, error) {
	return func(to []byte, key unsafe.Pointer) (_ []byte, err error) {
		start := len(to)
		if to, err = p.keys.AppendDelimited(to, key); err != nil {
			return to, err
		}
		size := len(to) - start
		to, err = p.order.AppendDelimited(to, order())
		return spill.EndGrouped(to, size), err
	}
}

func (f *userFuncs[In, K, V, Out]) forward(m *mapping, emit func(key, value unsafe.Pointer) error) {
	var failed error
	var row Row[K, V]
	m.emitted = new(int64)
	m.records = f.mapper(m, func(k K, v V) {
		*m.emitted++
		if failed == nil {
			row.Key, row.Value = k, v
			failed = emit(unsafe.Pointer(&row.Key), unsafe.Pointer(&row.Value))
		}
	}, &failed)
}

// lazyFile is the file of a run. It is created by the first write, so that a worker that is killed
// while mapping leaves nothing in the store.
type lazyFile struct {
	ctx   context.Context
	store Store
	name  string
	file  Writer
}

func (f *lazyFile) Write(b []byte) (int, error) {
	if f.file == nil {
		file, err := f.store.Create(f.ctx, f.name)
		if err != nil {
			return 0, fmt.Errorf("write to the store: %w", err)
		}
		f.file = file
	}
	return f.file.Write(b)
}

// commit publishes the file. A run need not be durable, because a lost one is recomputed.
func (f *lazyFile) commit(durable bool) error {
	if _, err := f.Write(nil); err != nil {
		return err
	}
	return f.file.Commit(durable)
}

func (f *lazyFile) abort() {
	if f.file != nil {
		f.file.Abort()
	}
}

// mapping feeds the records of pieces to a mapper.
type mapping struct {
	records recordLoop
	// emitted counts the mapper's calls of emit.
	emitted *int64
	// sampler, if set, chooses the records that the mapper gets.
	sampler *sampler
	// limit is the maximum number of records to read from each piece, or 0 for all.
	limit       int
	done, total int64
	notices     Counters // see Counters.Notices
	dropped     droppedInputs
	unfilled    unfilledFiles
	skipper
}

// checkInterval is the number of records between checks for cancellation and progress reports.
const checkInterval = 1 << 10

// lineBudget limits the bytes that a task reads to find the line number for a mapper's error,
// because the error may recur on every attempt.
const lineBudget = 256 << 20

func (m *mapping) piece(ctx context.Context, p *piece) error {
	from, err := open(ctx, p)
	if err != nil {
		return err
	}
	skippedBefore := m.Skipped
	err = from.finish(m.feed(context.WithValue(ctx, pieceKey{}, p), from))
	skipped := m.Skipped - skippedBefore
	from.noteFields(ctx)
	m.dropped.note(p, from.n, skipped)
	m.done += p.Size
	m.Records += from.n
	if from.text != nil {
		m.notices.LinesIgnored += from.text.Decoder.LinesIgnored
	}
	switch {
	case err != nil, from.input == nil, m.store == nil: // a sample says nothing about its file
		return err
	case p.isPartial():
		m.unfilled.add(from.unfilled())
		return nil
	case skipped == from.n && skipped >= minEmptied:
		return sdk.Permanent(errEmptied(p.Path, skipped))
	}
	if err := from.unfilled().check(); err != nil {
		return sdk.Permanent(err)
	}
	return nil
}

// feed runs the mapper over a reader. It tells the worker which record has caused a panic, but does
// not recover, because interceptors must see the panic.
func (m *mapping) feed(ctx context.Context, from *reader) error {
	returned := false
	defer func() {
		if !returned {
			worker.LocatePanic(ctx, from.location(lineBudget))
		}
	}()
	err := m.records(ctx, from, from.piece.Side)
	returned = true
	return err
}

// recordLoop runs a mapper over the records of a reader. side is their path in the mapper's type.
type recordLoop func(ctx context.Context, from *reader, side int) error

// newLoop returns a loop that calls each with emit. failed must point to the first error of emit.
//
//go:noinline
func newLoop[In, Emit any](m *mapping, each func(context.Context, In, Emit) error, emit Emit, failed *error) recordLoop {
	return func(ctx context.Context, from *reader, side int) error {
		in := new(In)
		for m.limit == 0 || from.n < int64(m.limit) {
			if more, err := from.Next(); err != nil {
				return from.broken(err)
			} else if !more {
				break
			}
			from.n++
			if from.n%checkInterval == 0 {
				sdk.Progress(ctx, m.done+from.progress(), m.total, "bytes")
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
			}
			wanted := m.sampler == nil || m.sampler.takes(from.n)
			if !wanted && from.text != nil { // other formats expect every row to be read
				continue
			}
			var zero In
			*in = zero
			if err := from.Read(target(in, side)); err != nil {
				if err := m.skip(ctx, from, err); err != nil {
					return err
				}
				continue
			}
			if !wanted {
				continue
			}
			before := *m.emitted
			err := each(ctx, *in, emit)
			if err != nil && *failed == nil && isRejection(err) {
				if err := m.reject(ctx, from, err, *m.emitted > before); err != nil {
					return err
				}
				continue
			}
			if err == nil || isRejection(err) {
				err = *failed
			}
			if err != nil {
				return fmt.Errorf("%s: %w", from.location(lineBudget), err)
			}
		}
		return nil
	}
}
