package logstore

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// SlowSync is the median time of an append at which a disk counts as slow. The alert
	// FanfoldDiskSlow has the same threshold.
	SlowSync = 100 * time.Millisecond
	// The median is that of the last recentAppends appends within recentAge. It takes minAppends,
	// so that one stall on an idle node does not count.
	recentAppends, minAppends = 15, 3
	recentAge                 = 5 * time.Minute
	// warnEvery limits the warnings about a slow disk.
	warnEvery = time.Minute
)

// TimedLog measures how long appends take, which is mostly the time of their sync, and logs a
// warning while they are slow.
type TimedLog struct {
	raft.LogStore
	Observe func(time.Duration) // receives the time of each append
	Logger  *slog.Logger

	mu     sync.Mutex // guards what follows
	recent [recentAppends]timedAppend
	next   int // position in recent
	warned time.Time
}

type timedAppend struct {
	ended time.Time
	took  time.Duration
}

func (l *TimedLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *TimedLog) StoreLogs(logs []*raft.Log) error {
	began := time.Now()
	if err := l.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	ended := time.Now()
	l.Observe(ended.Sub(began))
	if median, warn := l.record(timedAppend{ended, ended.Sub(began)}); warn {
		l.Logger.Warn("the disk is slow: every write waits for it while this node leads; see docs/alerts.md#fanfolddiskslow",
			"median_sync", median.Round(time.Millisecond))
	}
	return nil
}

func (l *TimedLog) record(a timedAppend) (median time.Duration, warn bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent[l.next], l.next = a, (l.next+1)%recentAppends
	if a.took < SlowSync || a.ended.Sub(l.warned) < warnEvery {
		return 0, false
	}
	median = l.medianLocked()
	if median >= SlowSync {
		l.warned = a.ended
	}
	return median, median >= SlowSync
}

// Median returns the median time of the recent appends, or 0 if there were too few.
func (l *TimedLog) Median() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.medianLocked()
}

func (l *TimedLog) medianLocked() time.Duration {
	times := make([]time.Duration, 0, recentAppends)
	for _, a := range l.recent {
		if time.Since(a.ended) < recentAge {
			times = append(times, a.took)
		}
	}
	if len(times) < minAppends {
		return 0
	}
	slices.Sort(times)
	return times[(len(times)-1)/2]
}
