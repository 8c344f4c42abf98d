package data

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
)

// Counters are the totals of a map-reduce: the files, bytes and records that it has read, skipped,
// emitted and written, and in User those of [Count].
type Counters = mapreduce.Counters

// Counters are limited because every task's result carries them through the cluster's log.
const (
	maxCounters    = 100
	maxCounterName = 128
)

// Count adds n to a counter of the job. ctx must be that of a mapper or reducer; with any other,
// Count does nothing. Each task's additions count exactly once, when it succeeds. A job fails if it
// has more than 100 counters, a name that is not 1 to 128 bytes of UTF-8, or a sum that overflows
// int64. Count is safe for concurrent use.
func Count(ctx context.Context, name string, n int64) {
	m, _ := ctx.Value(meterKey{}).(*meter)
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if counter := m.user[name]; counter != nil {
		if overflows(*counter, n) && m.err == nil {
			m.err = errOverflow(name)
		}
		*counter += n
		return
	}
	switch {
	case m.err != nil:
	case name == "" || len(name) > maxCounterName || !utf8.ValidString(name):
		m.err = sdk.Permanent(fmt.Errorf("invalid counter name %.40q: a name is 1 to %d bytes of UTF-8", name, maxCounterName))
	case len(m.user) == maxCounters:
		m.err = errTooManyCounters
	default:
		m.user[strings.Clone(name)] = new(n) // name may be part of a large buffer
	}
}

var errTooManyCounters = sdk.Permanent(fmt.Errorf("the job has more than %d counters: emit records to count by key", maxCounters))

func overflows(a, b int64) bool { return (a+b > a) != (b > 0) }

func errOverflow(name string) error {
	return sdk.Permanent(fmt.Errorf("the counter %q overflows a 64-bit integer: count in a larger unit", name))
}

// addCounters adds the counters of tasks to total, and checks the limits of the result.
func addCounters(total *Counters, tasks ...Counters) error {
	for _, c := range tasks {
		for name, n := range c.User {
			if overflows(total.User[name], n) {
				return errOverflow(name)
			}
		}
		total.Add(c)
	}
	if len(total.User) > maxCounters {
		return errTooManyCounters
	}
	return nil
}

type meterKey struct{}

// meter collects the user's counters and the duration of one pass over a split or partition. The
// meter of a failed pass is discarded.
type meter struct {
	started time.Time
	notices *fieldloss.Set
	mu      sync.Mutex
	user    map[string]*int64
	err     error
}

func newMeter(ctx context.Context) (context.Context, *meter) {
	m := &meter{started: time.Now(), notices: fieldloss.In(ctx), user: map[string]*int64{}}
	return context.WithValue(ctx, meterKey{}, m), m
}

// stats returns the statistics of the pass: c, the user's counters, the notices and the timing.
func (m *meter) stats(ctx context.Context, c Counters) (*mapreduce.Task, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.user) > 0 {
		c.User = make(map[string]int64, len(m.user))
	}
	for name, n := range m.user {
		c.User[name] = *n
	}
	c.Add(m.notices.Counters())
	return &mapreduce.Task{Counters: c, Worker: sdk.Info(ctx).Worker,
		StartedMS: m.started.UnixMilli(), TookMS: time.Since(m.started).Milliseconds()}, cmp.Or(m.err, paramsOf(ctx).err())
}

// splitStats is like stats for a map task, and also counts the files and bytes of its pieces.
func (m *meter) splitStats(ctx context.Context, s split, pieces []piece, c Counters) (*mapreduce.Task, error) {
	c.FilesRead, c.BytesRead = s.EmptyFiles, sizeOf(pieces)
	c.FilesIgnored = s.IgnoredFiles
	for i := range pieces {
		if p := &pieces[i]; p.Path != "" && p.Part == nil && p.From == 0 {
			c.FilesRead++
		}
	}
	stats, err := m.stats(ctx, c)
	stats.Input = describePieces(pieces)
	stats.Readings = m.notices.Readings()
	return stats, err
}

func sizeOf(pieces []piece) (size int64) {
	for i := range pieces {
		size += pieces[i].Size
	}
	return size
}

func describePieces(pieces []piece) (text string) {
	if len(pieces) == 0 {
		return ""
	}
	switch p := &pieces[0]; {
	case p.Part != nil:
		text = p.Part.Name
	case p.Path == "":
		text = fmt.Sprintf("%d items", len(p.Items))
	case p.From > 0:
		text = fmt.Sprintf("%s from byte %d", p.Path, p.From)
	default:
		text = p.Path
	}
	if len(pieces) > 1 {
		text += fmt.Sprintf(" and %d more", len(pieces)-1)
	}
	return text
}

// countersOf returns the counters in stats, which is nil in results from workers of release 0.2.
func countersOf(stats *mapreduce.Task) Counters {
	if stats == nil {
		return Counters{}
	}
	return stats.Counters
}

func sum(all []int64) (total int64) {
	for _, n := range all {
		total += n
	}
	return total
}
