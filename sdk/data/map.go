package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/sdk"
)

// run is what a map task has made: one file with all its records, sorted in their buckets.
type run struct {
	Split split `json:"split"` // to make it again
	Part  Part  `json:"part"`
	// Reused: an earlier job has made it.
	Reused bool  `json:"reused,omitempty"`
	Tally  tally `json:"tally,omitzero"`
}

func (p *program[In, K, V, Out]) mapSplit(ctx context.Context, s split) (run, error) {
	store, err := s.Work.open(ctx)
	if err != nil {
		return run{}, err
	}
	if p.reuse != nil {
		return p.reuseSplit(ctx, store, s)
	}
	return p.runSplit(ctx, store, s, s.Work.temporary("run-%d-%x", s.N, sdk.Fence(ctx)))
}

// pieces reads what a split consists of.
func (s split) pieces(ctx context.Context, store Store) (all []piece, err error) {
	err = s.Pieces.read(ctx, store, &all)
	for i := range all {
		if all[i].Raw != nil {
			all[i].Path = string(all[i].Raw)
		}
	}
	return all, err
}

// runSplit maps a split into a file of the given name.
func (p *program[In, K, V, Out]) runSplit(ctx context.Context, store Store, s split, name string) (run, error) {
	pieces, err := s.pieces(ctx, store)
	if err != nil {
		return run{}, err
	}
	d, err := s.Work.division(ctx, store)
	if err != nil {
		return run{}, err
	}
	c := p.collect(d)
	defer c.free()
	m := mapping[In, K, V]{each: p.each, emit: c.emit, failed: &c.err}
	m.skipper = skipper{store: store, limit: s.Work.Bad, name: s.Work.temporary("skipped-%d-%x", s.N, sdk.Fence(ctx))}
	defer m.abort()
	for i := range pieces {
		m.total += pieces[i].Size
	}
	for i := range pieces {
		if err := m.piece(ctx, &pieces[i]); err != nil {
			return run{}, err
		}
	}
	if err := m.commit(); err != nil {
		return run{}, fmt.Errorf("write to the store: %w", err)
	}
	to, err := store.Create(ctx, name)
	if err != nil {
		return run{}, fmt.Errorf("write to the store: %w", err)
	}
	defer to.Abort()
	w := newFileWriter(to, name)
	if err := c.finish(w); err != nil {
		return run{}, err
	}
	// Not durable: a power cut that takes it costs the time to make it again.
	return run{Split: s, Part: w.file, Tally: m.tally}, to.Commit(false)
}

// mapping gives the records of pieces to a mapper.
type mapping[In, K, V any] struct {
	each        func(ctx context.Context, in In, emit func(K, V)) error
	emit        func(K, V)
	failed      *error // what went wrong in emit
	limit       int    // records of a piece; 0: all
	done, total int64
	skipper
}

// recordsPerLook is after how many records a task looks whether it shall end, and says how far it is.
const recordsPerLook = 1 << 10

// lineBudget is how much a task reads to tell the line of a mapper's error, which may recur.
const lineBudget = 256 << 20

func (m *mapping[In, K, V]) piece(ctx context.Context, p *piece) error {
	from, err := open(ctx, p)
	if err != nil {
		return err
	}
	err = from.finish(m.records(context.WithValue(ctx, pieceKey{}, p), from))
	m.done, m.Records = m.done+p.Size, m.Records+from.n
	if err == nil && from.text != nil && from.text.Decoder.SawInvalidUTF8 {
		sdk.Log(ctx).Warn("cells that are not UTF-8 keep their bytes: set ReadOptions.Encoding to convert them", "file", p.Path)
	}
	return err
}

func (m *mapping[In, K, V]) records(ctx context.Context, from *reader) error {
	in := new(In)
	for m.limit == 0 || from.n < int64(m.limit) {
		if more, err := from.Next(); err != nil {
			return from.broken(err)
		} else if !more {
			break
		}
		if from.n++; from.n%recordsPerLook == 0 {
			sdk.Progress(ctx, m.done+from.progress(), m.total, "bytes")
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
		var zero In
		*in = zero
		if err := from.Read(target(in, from.piece.Side)); err != nil {
			if err := m.skip(ctx, from, err); err != nil {
				return err
			}
			continue
		}
		err := m.each(ctx, *in, m.emit)
		if err == nil {
			err = *m.failed
		}
		if err != nil {
			return fmt.Errorf("%s: %w", from.place(lineBudget), err)
		}
	}
	return nil
}

// A Sort looks at records of so many places first, so many bytes at each, to spread the keys evenly.
const (
	samplePlaces  = 256
	sampleBytes   = 2 << 10
	sampleRecords = 32
)

// sample chooses bounds between up to n buckets. Equal keys are in one.
func (p *program[In, K, V, Out]) sample(ctx context.Context, splits [][]piece, n int) ([][]byte, error) {
	var keys [][]byte
	var failed error
	m := mapping[In, K, V]{each: p.each, failed: &failed, limit: sampleRecords, emit: func(k K, _ V) {
		key, err := p.keys.append(nil, &k)
		keys, failed = append(keys, key), cmp.Or(failed, err)
	}}
	m.skipper.limit.Share = 1
	var total int64
	for _, pieces := range splits {
		for i := range pieces {
			total += max(1, pieces[i].Size)
		}
	}
	step, next, at := max(1, total/samplePlaces), int64(0), int64(0)
	for _, pieces := range splits {
		for i := range pieces {
			size := max(1, pieces[i].Size)
			anywhere := next < at+size && cuttable(ctx, &pieces[i])
			for ; next < at+size; next += step {
				some := pieces[i]
				if anywhere {
					some.Line = 0
					some.From += next - at
					some.Size = min(sampleBytes, some.Size-(next-at))
				}
				if err := m.piece(ctx, &some); err != nil {
					return nil, err
				}
				if !anywhere { // its beginning was all there is to see
					next += (at + size - next) / step * step
				}
			}
			at += size
		}
	}
	slices.SortFunc(keys, slices.Compare)
	bounds := [][]byte{}
	for i := 1; i < n; i++ {
		if at := i * len(keys) / n; at > 0 && (len(bounds) == 0 || slices.Compare(bounds[len(bounds)-1], keys[at]) < 0) {
			bounds = append(bounds, keys[at])
		}
	}
	return bounds, nil
}
