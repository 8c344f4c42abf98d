package data

import (
	"cmp"
	"context"
	"slices"
	"unsafe"
)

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
