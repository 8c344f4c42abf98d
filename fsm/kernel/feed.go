package kernel

import (
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// maxFeed limits a feed to 16 MiB: half a minute of changes at the highest rate.
const maxFeed = 1 << 20

// Feed lists the jobs that commits may have changed, for an index outside the state. While there
// is no feed, a commit pays nothing. It is safe for concurrent use.
type Feed struct {
	m    *Machine
	mu   sync.Mutex
	ids  []record.JobID
	lost bool
}

// NewFeed starts a feed, and ends the previous one. Every change that a later View lacks is in it.
func (m *Machine) NewFeed() *Feed {
	f := &Feed{m: m}
	if old := m.feed.Swap(f); old != nil {
		old.Close()
	}
	return f
}

// note runs after the commit's write, so whoever takes an ID can read the change.
func (f *Feed) note(t *txn.Tx) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lost || len(f.ids)+len(t.Jobs) > maxFeed {
		f.end()
		return
	}
	for _, j := range t.Jobs {
		f.ids = append(f.ids, j.ID)
	}
	for _, c := range t.M.Writes.Changes() { // a job's compensation changes without the job
		if len(c.Key) == 18 && c.Key[0] == record.TagData && c.Key[17] == record.PartUndo {
			f.ids = append(f.ids, record.JobID([]byte(c.Key[1:17])))
		}
	}
}

// Take returns the jobs that have changed since the previous call, up to the last applied entry,
// with repeats. ok is false once the feed has overflowed or ended.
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
