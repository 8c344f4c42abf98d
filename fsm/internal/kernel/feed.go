package kernel

import (
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// maxFeed limits the job IDs in a feed. They take 16 MiB, and hold half a minute of changes at the
// highest rate.
const maxFeed = 1 << 20

// Feed collects the IDs of the jobs that commits may have changed, for an index that is kept
// outside the replicated state. Without a feed, commits do no extra work. It is safe for concurrent
// use.
type Feed struct {
	m    *Machine
	mu   sync.Mutex
	ids  []record.JobID
	lost bool
}

// NewFeed starts a feed and ends the previous one. A View opened afterwards and the feed together
// cover every change.
func (m *Machine) NewFeed() *Feed {
	f := &Feed{m: m}
	if old := m.feed.Swap(f); old != nil {
		old.Close()
	}
	return f
}

// addCommitted adds the jobs of a committed transaction. It runs once the commit has begun, so a
// caller of Take can read the changes.
func (f *Feed) addCommitted(t *txn.Tx) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lost || len(f.ids)+len(t.Jobs) > maxFeed {
		f.end()
		return
	}
	for _, j := range t.Jobs {
		f.ids = append(f.ids, j.ID)
	}
	// A job's compensation record can change while the job's own record does not.
	for _, c := range t.Env.Writes.Changes() {
		if len(c.Key) == 18 && c.Key[0] == record.TagData && c.Key[17] == record.PartUndo {
			f.ids = append(f.ids, record.JobID([]byte(c.Key[1:17])))
		}
	}
}

// Take returns the jobs that have changed since the previous call, up to the last applied entry.
// IDs may repeat. ok is false once the feed has overflowed or ended.
func (f *Feed) Take() (ids []record.JobID, ok bool) {
	if f.m.Enter() != nil {
		return nil, false
	}
	defer f.m.Readers.Leave()
	f.mu.Lock()
	defer f.mu.Unlock()
	ids, f.ids = f.ids, nil
	return ids, !f.lost
}

// Close ends the feed.
func (f *Feed) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.end()
}

func (f *Feed) end() {
	f.ids, f.lost = nil, true
	f.m.feed.CompareAndSwap(f, nil)
}
