package kernel

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/internal/reclaim"
)

const (
	// jobRecordBytes is what a job's records are taken to need beside its input and results.
	jobRecordBytes = 256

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
	// flushSkipped is after how many skipped entries a flush costs less than further scans.
	flushSkipped = 1 << 20
	// samplingPause is the pause after sampling, as a multiple of the time that it took.
	samplingPause = 50
	// longestSamplingPause keeps a slow pass from delaying the next one past two minutes.
	longestSamplingPause = 45 * time.Second
)

// reclaimer is what Reclaim remembers between calls.
type reclaimer struct {
	written  uint64        // pace.written at the previous call
	index    uint64        // applied when a pass last found nothing to do,
	garbage  uint64        // under this Policy.MinGarbage
	urgent   bool          // and this urgency
	resumeAt time.Duration // uptime before which no pass starts
}

// keptBytes is the size of the stored jobs. The caller holds m.applying.
func (m *Machine) keptBytes() uint64 {
	jobs := m.State.JobsSubmitted - min(m.State.JobsPurged, m.State.JobsSubmitted)
	return m.Names.Total.Bytes + jobs*jobRecordBytes
}

// Usage returns the size of the store's tables, and that of the jobs which it keeps: their inputs
// and results, plus 256 bytes each. It does not wait for the disk or for Apply.
func (m *Machine) Usage() (stored, kept uint64) {
	if m.Readers.enter() != nil {
		return 0, 0
	}
	defer m.Readers.Leave()
	stored, _ = m.db.EstimateDiskUsage([]byte{0}, []byte{0xff}) // covers whole tables, so it reads none
	return stored, m.kept.Load()
}

// Reclaim compacts the key ranges that hold mostly deleted data, if they are worth it. It does not
// change the state, and runs beside Apply. One goroutine should call it every few seconds, with the
// disk's free bytes, and with urgent set when the disk is nearly full. It returns when the
// compactions are done, ctx is done or the machine closes.
func (m *Machine) Reclaim(ctx context.Context, free uint64, urgent bool) error {
	if err := m.dropOldVersions(); err != nil {
		return err
	}
	r := &m.reclaimer
	policy := r.policy(m.pace.written.Load(), free, urgent)
	index, _ := m.Applied()
	stored, kept := m.Usage()
	switch {
	case stored < policy.MinGarbage, !urgent && stored < kept+kept/2+policy.MinGarbage:
		return nil
	case index == r.index && urgent == r.urgent && policy.MinGarbage >= r.garbage/2, m.uptime() < r.resumeAt:
		return nil
	}
	if m.Enter() != nil {
		return nil
	}
	defer m.Readers.Leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.open, cancel)()

	began := m.uptime()
	ranges, err := reclaim.Plan(ctx, m.db, policy)
	r.resumeAt = m.uptime() + min(samplingPause*(m.uptime()-began), longestSamplingPause)
	if err == nil {
		err = reclaim.Compact(ctx, m.db, ranges)
	}
	if after, _ := m.Usage(); err == nil && after+policy.MinGarbage/4 > stored {
		r.index, r.garbage, r.urgent = index, policy.MinGarbage, urgent
	}
	if m.open.Err() != nil {
		return pebble.ErrClosed
	}
	return err
}

// dropOldVersions flushes early when scans keep stepping over old versions in the memtable, as each
// run of a continue-as-new job with a map does. A flush keeps only the newest version of a key.
func (m *Machine) dropOldVersions() error {
	if m.pace.skipped.Load() < flushSkipped {
		return nil
	}
	_, err := m.Flush()
	return err
}

func (r *reclaimer) policy(written, free uint64, urgent bool) reclaim.Policy {
	p := reclaim.Policy{MinGarbage: idleGarbage, MaxLive: normalLive, MaxRewrite: min(rewriteBytes, free/4)}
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

func (m *Machine) uptime() time.Duration {
	if m.Opts.Uptime == nil {
		return 0
	}
	return m.Opts.Uptime()
}
