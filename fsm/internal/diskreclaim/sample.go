package diskreclaim

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// spanBytes is the minimum size of a span: a key range whose live fraction is estimated as a whole.
	spanBytes = 4 << 20
	// maxSamples and sampleBytes limit the live data that a pass reads, however large the store is.
	// A sample must cover several blocks, which hold up to 256 KiB.
	maxSamples  = 96
	sampleBytes = 1 << 20
	// keyTrailer is what Pebble adds to each key, and counts in a table's raw size.
	keyTrailer = 8
)

// split divides the key space at table boundaries. A table counts toward the span in which it
// starts.
func split(db *pebble.DB) ([]Range, error) {
	levels, err := db.SSTables()
	if err != nil {
		return nil, err
	}
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	var spans []Range
	var largest []byte
	for _, t := range tables {
		start := t.Smallest.UserKey
		if n := len(spans); n == 0 {
			spans = append(spans, Range{Start: start})
		} else if last := &spans[n-1]; last.Bytes >= spanBytes && !bytes.Equal(last.Start, start) {
			last.End = start
			spans = append(spans, Range{Start: start})
		}
		spans[len(spans)-1].Bytes += t.Size
		if bytes.Compare(t.Largest.UserKey, largest) > 0 {
			largest = t.Largest.UserKey
		}
	}
	if len(spans) > 0 {
		spans[len(spans)-1].End = successor(largest)
	}
	return spans, nil
}

func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }

// liveFraction reads the first live keys of a span, and compares their size with what the tables
// hold for the same keys.
func liveFraction(ctx context.Context, db *pebble.DB, span Range) (float64, error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: span.Start, UpperBound: span.End})
	if err != nil {
		return 0, err
	}
	live, end := 0, span.End
	for ok := it.First(); ok; ok = it.Next() {
		value := it.LazyValue()
		live += len(it.Key()) + keyTrailer + value.Len()
		if live >= sampleBytes {
			end = successor(it.Key())
			break
		}
	}
	seen := it.Stats().InternalStats
	if err := errors.Join(it.Close(), ctx.Err()); err != nil || live == 0 {
		return 0, err
	}
	stored, rangeTombstones, err := uncompressedBytes(db, span.Start, end)
	if !rangeTombstones {
		// The iterator has then stepped over every version, and its count is exact. The estimate
		// includes whole blocks at both ends of each table.
		stored = min(stored, float64(seen.KeyBytes+seen.ValueBytes+keyTrailer*seen.PointCount))
	}
	return float64(live) / max(stored, float64(live)), err
}

// uncompressedBytes estimates the size of all versions and tombstones in [start, end).
func uncompressedBytes(db *pebble.DB, start, end []byte) (sum float64, rangeTombstones bool, err error) {
	levels, err := db.SSTables(pebble.WithKeyRangeFilter(start, end), pebble.WithApproximateSpanBytes(), pebble.WithProperties())
	for _, t := range slices.Concat(levels...) {
		raw := t.Properties.RawKeySize + t.Properties.RawValueSize
		sum += float64(t.ApproximateSpanBytes) * float64(raw) / float64(t.Size)
		rangeTombstones = rangeTombstones || t.Properties.NumRangeDeletions > 0
	}
	return sum, rangeTombstones, err
}
