// Package diskreclaim returns the disk space of deleted and overwritten keys in a Pebble store.
//
// Pebble schedules compactions by the size of its levels. A tombstone is tiny, so it can stay above
// the value that it deletes indefinitely, and an idle store never compacts. Pebble's DeleteSized
// would cost a read per purged key, and tombstone-triggered compactions slow down the processing of
// a backlog. Instead, a background pass samples the key space, and compacts only the ranges that
// are mostly garbage. The write path does nothing for it, and the contents of the store do not
// change.
package diskreclaim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// ErrNoRoom aborts a compaction whose output would fill the disk. The store is left as it was.
var ErrNoRoom = errors.New("not enough free disk space for a compaction")

// Policy says what is worth compacting.
type Policy struct {
	// MinGarbage is the least number of bytes that a pass must expect to free.
	MinGarbage uint64
	// MaxLive is the largest fraction of live data in a range that is compacted.
	MaxLive float64
	// MaxRewrite limits the live bytes in one compaction, whose output needs room before its input
	// is deleted. A single range may exceed it.
	MaxRewrite uint64
}

// Range is a key range that is mostly garbage.
type Range struct {
	Start, End []byte
	Bytes      uint64 // on disk
	Live       uint64 // estimated part of Bytes
}

// Plan returns the ranges to compact, those that need the least room first. It returns none if they
// would free less than p.MinGarbage.
func Plan(ctx context.Context, db *pebble.DB, p Policy) ([]Range, error) {
	spans, err := split(db)
	if err != nil {
		return nil, err
	}
	var ranges []Range
	var garbage uint64
	var live float64
	stride := (len(spans) + maxSamples - 1) / maxSamples
	for i, s := range spans {
		if i%stride == 0 {
			if live, err = liveFraction(ctx, db, s); err != nil {
				return nil, err
			}
		}
		if live > p.MaxLive {
			continue
		}
		s.Live = uint64(live * float64(s.Bytes))
		garbage += s.Bytes - s.Live
		ranges = appendRange(ranges, s, p.MaxRewrite)
	}
	if garbage < p.MinGarbage {
		return nil, nil
	}
	slices.SortStableFunc(ranges, func(a, b Range) int { return cmp.Compare(a.Live, b.Live) })
	return ranges, nil
}

// maxRangeBytes limits a merged range, so that space returns in steps and shutdown waits briefly.
const maxRangeBytes = 512 << 20

// appendRange merges neighbors, because each compaction may flush the memtable and rewrites the
// tables at its ends.
func appendRange(ranges []Range, r Range, maxRewrite uint64) []Range {
	if len(ranges) == 0 {
		return append(ranges, r)
	}
	last := &ranges[len(ranges)-1]
	if !bytes.Equal(last.End, r.Start) || last.Live+r.Live > maxRewrite || last.Bytes+r.Bytes > maxRangeBytes {
		return append(ranges, r)
	}
	last.End = r.End
	last.Bytes = last.Bytes + r.Bytes
	last.Live = last.Live + r.Live
	return ranges
}

// Compact compacts the ranges in order. It skips those that fail with ErrNoRoom, since others may
// make room for them, and then returns that error.
func Compact(ctx context.Context, db *pebble.DB, ranges []Range) error {
	var skipped error
	for _, r := range ranges {
		if err := ctx.Err(); err != nil {
			return err
		}
		// In parallel mode Pebble compacts each independent part of the range separately, which
		// needs less room. The store's concurrency limit still applies.
		switch err := db.Compact(ctx, r.Start, r.End, true); {
		case errors.Is(err, ErrNoRoom):
			skipped = ErrNoRoom
		case err != nil:
			return err
		}
	}
	return skipped
}
