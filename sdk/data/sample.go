package data

import (
	"cmp"
	"context"
	"slices"
)

// A Sort chooses its range boundaries from a sample. It reads at samplePlaces evenly spaced offsets
// of the input, and at most sampleBytes and sampleRecords at each.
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
				// Only the start of this piece can be sampled, so skip its other offsets.
				if !anywhere {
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
