package data

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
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
}

// plan is the first task. It lists the input, divides it into splits and prepares the job's
// directory.
func (p *program) plan(ctx context.Context, in sourceSpec) ([]split, error) {
	if err := cmp.Or(p.keys.err, p.values.err, p.results.err); err != nil {
		return nil, err
	}
	address, err := Address()
	if err != nil {
		return nil, err
	}
	store, err := openStore(address)
	if err != nil {
		return nil, invalidStore(err)
	}
	if in.Bad.Max < 0 || in.Bad.Share < 0 || in.Bad.Share > 1 {
		return nil, sdk.Permanent(fmt.Errorf("invalid BadRecords %+v: Max must not be negative, and Share must be between 0 and 1", in.Bad))
	}
	c := splitter{record: p.input, stable: p.reuse != nil, combined: p.combines(), numbered: in.Bad != BadRecords{}}
	w := workspace{Store: address, Dir: planDir(ctx), Buckets: minBuckets, Bad: in.Bad}
	// Give every partition the same number of buckets.
	if n := p.partitions; n > 0 {
		w.Buckets = (minBuckets + n - 1) / n * n
	}
	if p.stream != nil {
		if w.Buckets, c.processPerFile, err = p.stream.settings(ctx, in.Inputs); err != nil {
			return nil, err
		}
	}
	pieces, err := c.cut(ctx, in.Inputs, in.SplitBytes)
	if err != nil {
		return nil, err
	}
	if p.stream != nil && len(pieces) == 0 { // reducers run for empty input too, as in a pipeline
		pieces = [][]piece{nil}
	}
	plan := valueWriter{name: w.temporary("plan-%x", sdk.Fence(ctx))}
	if p.reuse != nil {
		if _, err := OpenShelf(ctx, store, p.name, *p.reuse); err != nil {
			return nil, err
		}
	}
	if !p.reduces && p.stream == nil {
		bounds, err := p.boundsOf(ctx, store, in.Inputs, pieces, w.Buckets)
		if err != nil {
			return nil, err
		}
		w.Buckets = len(bounds) + 1
		if w.Bounds, err = plan.add(bounds); err != nil {
			return nil, err
		}
	}
	splits := make([]split, len(pieces))
	first := 0
	for n := range pieces {
		doc, err := plan.add(pieces[n])
		if err != nil {
			return nil, err
		}
		splits[n] = split{Work: w, N: n, Pieces: doc, FirstPiece: first, Bytes: sizeOf(pieces[n])}
		first += len(pieces[n])
	}
	if len(splits) > 0 {
		splits[0].EmptyFiles, splits[0].IgnoredFiles = c.empty, c.ignored
	}
	if err := w.hold(ctx, store); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	if err := cmp.Or(plan.write(ctx, store), w.recordInputs(ctx, store, pieces)); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	if err := write(ctx, store, w.temporary(marker), []byte(sdk.Info(ctx).Workflow+"\n"), true); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	sdk.Log(ctx).Info("planned", "splits", len(splits), "store", address)
	return splits, nil
}

// A Sort chooses its range boundaries from a sample. It reads at samplePlaces evenly spaced offsets
// of the input, and at most sampleBytes and sampleRecords at each.
const (
	samplePlaces  = 256
	sampleBytes   = 2 << 10
	sampleRecords = 32
)

// sample chooses the range boundaries for up to n buckets. Equal keys fall into the same bucket.
func (p *program) sample(ctx context.Context, splits [][]piece, n int) ([][]byte, error) {
	var keys [][]byte
	m := &mapping{limit: sampleRecords}
	p.loops.collectKeys(p, m, &keys)
	m.skipper.limit.Share = 1
	var total int64
	for _, pieces := range splits {
		for i := range pieces {
			total += max(1, pieces[i].Size)
		}
	}
	step := max(1, total/samplePlaces)
	var next, at int64 // offsets in the whole input: of the next sample, and of the current piece
	for _, pieces := range splits {
		for i := range pieces {
			size := max(1, pieces[i].Size)
			seekable := next < at+size && cuttable(ctx, &pieces[i])
			for ; next < at+size; next += step {
				part := pieces[i]
				if seekable {
					part.Line = 0
					part.From += next - at
					part.Size = min(sampleBytes, part.Size-(next-at))
				}
				if err := m.piece(ctx, &part); err != nil {
					return nil, err
				}
				// Only the start of this piece can be sampled, so skip its other offsets.
				if !seekable {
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

func (f *userFuncs[In, K, V, Out]) collectKeys(p *program, m *mapping, keys *[][]byte) {
	var failed error
	f.connect(m, func(k K, _ V) {
		key, err := p.keys.append(nil, unsafe.Pointer(&k))
		*keys = append(*keys, key)
		failed = cmp.Or(failed, err)
	}, &failed)
}

// boundsOf returns the range boundaries of a Sort. With Reuse it takes those of an earlier job on
// the same inputs, because cached runs are valid only for the same boundaries. It samples again
// when the input size passes a power of two.
func (p *program) boundsOf(ctx context.Context, store Store, in []Input, pieces [][]piece, buckets int) (bounds [][]byte, err error) {
	if p.reuse == nil {
		return p.sample(ctx, pieces, buckets)
	}
	inputs, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	var total int64
	for _, some := range pieces {
		for i := range some {
			total += some[i].Size
		}
	}
	shelf := newShelf(store, p.name, *p.reuse)
	key := fmt.Sprintf("bounds %d %v %s", bits.Len64(uint64(total)), p.keys.typ, inputs)
	if found, err := shelf.Get(ctx, key, &bounds); found || err != nil {
		return bounds, err
	}
	if bounds, err = p.sample(ctx, pieces, buckets); err != nil {
		return nil, err
	}
	return bounds, shelf.Put(ctx, key, bounds)
}
