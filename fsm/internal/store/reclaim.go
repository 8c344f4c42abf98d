package store

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
)

const (
	// busyGarbage is how much garbage a store under load may gather before it is reclaimed, so that
	// a burst of work finishes undisturbed. An idle store tolerates idleGarbage.
	busyGarbage, idleGarbage = 192 << 20, 16 << 20
	// busyWrites is the number of bytes written between two calls of Reclaim that counts as load.
	busyWrites = 256 << 10
	// normalLive keeps the store within 2.5 times its live data, and rewrites at most two bytes to
	// free three. When space is short, urgentLive rewrites up to four bytes to free one.
	normalLive, urgentLive = 0.4, 0.8
	// rewriteBytes is the most live data that one compaction should rewrite.
	rewriteBytes = 64 << 20
	// flushSkipped is the number of skipped entries at which a flush costs less than further scans.
	flushSkipped = 1 << 20
	// samplingPause is the pause after sampling, as a multiple of the time that it took.
	samplingPause = 50
	// longestSamplingPause limits that pause, so that one slow pass cannot delay the next for long.
	longestSamplingPause = 45 * time.Second
)

// reclaimer is what Reclaim remembers between calls. index, garbage and urgent describe the last
// pass that freed next to nothing, so that it is not repeated under the same conditions.
type reclaimer struct {
	written  uint64        // CommittedBytes at the previous call
	index    uint64        // its applied log index
	garbage  uint64        // its Policy.MinGarbage
	urgent   bool          // its Pressure.Urgent
	resumeAt time.Duration // uptime before which no pass starts
}

// TableBytes is the size of the store's tables, or 0 when it is closed. It does not read the disk.
func (s *Store) TableBytes() uint64 {
	if s.Readers.Enter() != nil {
		return 0
	}
	defer s.Readers.Leave()
	bytes, _ := pebbleOf(s).EstimateDiskUsage([]byte{0}, []byte{0xff})
	return bytes
}

// NoteSkipped counts the obsolete entries that a scan of the writer has passed.
func (s *Store) NoteSkipped(entries int) { s.pacer.skipped.Add(int64(entries)) }

// NeedsFlush reports whether scans keep passing old versions in the memtable. A flush keeps only
// the newest version of a key.
func (s *Store) NeedsFlush() bool { return s.pacer.skipped.Load() >= flushSkipped }

// Pressure is what Reclaim has to know about the state and the disk.
type Pressure struct {
	Index     uint64 // the applied log index
	LiveBytes uint64 // an estimate of the data that is kept
	FreeBytes uint64
	Urgent    bool // the disk is nearly full
}

// Reclaim compacts the key ranges that hold mostly deleted data, if that is worth the work. Before
// it samples the store it calls commit, which must write the pending changes. It returns when the
// compactions are done or keep failing for lack of room, ctx is done or the store closes.
func (s *Store) Reclaim(ctx context.Context, p Pressure, commit func()) error {
	r := &s.reclaimer
	policy := r.policy(s.CommittedBytes(), p.FreeBytes, p.Urgent)
	stored := s.TableBytes()
	switch {
	case stored < policy.MinGarbage, !p.Urgent && stored < p.LiveBytes+p.LiveBytes/2+policy.MinGarbage:
		return nil
	case p.Index == r.index && p.Urgent == r.urgent && policy.MinGarbage >= r.garbage/2, s.uptime() < r.resumeAt:
		return nil
	}
	commit()
	if s.Readers.Enter() != nil {
		return nil
	}
	defer s.Readers.Leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()

	began := s.uptime()
	ranges, err := diskreclaim.Plan(ctx, pebbleOf(s), policy)
	r.resumeAt = s.uptime() + min(samplingPause*(s.uptime()-began), longestSamplingPause)
	if err == nil {
		err = s.compact(ctx, ranges)
	}
	if err == nil && s.TableBytes()+policy.MinGarbage/4 > stored {
		r.index = p.Index
		r.garbage = policy.MinGarbage
		r.urgent = p.Urgent
	}
	if s.open.Err() != nil {
		return ErrClosed
	}
	return err
}

// compact compacts the ranges, but gives up when compactions keep being aborted. Pebble retries an
// aborted automatic compaction before it runs a requested one. That retry has enough disk space
// only after newer deletions have been flushed to level 0, which the next pass does.
func (s *Store) compact(ctx context.Context, ranges []diskreclaim.Range) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	giveUp := func() { cancel(diskreclaim.ErrNoRoom) }
	s.backpressure.onStuck.Store(&giveUp)
	defer s.backpressure.onStuck.Store(nil)
	err := diskreclaim.Compact(ctx, pebbleOf(s), ranges)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (r *reclaimer) policy(written, free uint64, urgent bool) diskreclaim.Policy {
	p := diskreclaim.Policy{MinGarbage: idleGarbage, MaxLive: normalLive, MaxRewrite: min(rewriteBytes, free/4)}
	if written-r.written >= busyWrites {
		p.MinGarbage = busyGarbage
	}
	r.written = written
	p.MinGarbage = max(min(p.MinGarbage, free/8), 1<<20)
	if urgent {
		p.MaxLive = urgentLive
	}
	return p
}

func (s *Store) uptime() time.Duration {
	if s.opts.Uptime == nil {
		return 0
	}
	return s.opts.Uptime()
}
