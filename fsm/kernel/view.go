package kernel

import (
	"encoding/hex"
	"errors"

	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/record"
)

// View is the state as it was at one index: reads are consistent with each other. Close it soon; it
// holds back the store's clean-up. It may be used from any goroutine, by one at a time.
type View struct {
	M        *Machine
	snapshot store.Snapshot
	Disk     disk
	State    State
}

// View opens a view of the last committed state. Of a machine that is closed, or closes meanwhile, every read ends with pebble.ErrClosed.
func (m *Machine) View() *View {
	m.Settle()
	snapshot, err := m.store.Snapshot()
	v := &View{M: m, snapshot: snapshot, Disk: disk{r: snapshot.Reader}}
	if err != nil {
		return v
	}
	if b := snapshot.Uninterrupted().Get(record.KeyState()); b != nil {
		v.State = decodeState(b)
	}
	return v
}

// Close releases the view.
func (v *View) Close() error { return v.snapshot.Close() }

// Index is the log index that the view shows.
func (v *View) Index() uint64 { return v.State.Index }

// NowMS is the machine's elapsed time at that index, in unix milliseconds: what timers go by.
func (v *View) NowMS() int64 { return v.State.NowMS }

// WallMS is the wall time at that index. Every time that a view tells is one by this clock.
func (v *View) WallMS() int64 { return v.State.wall() }

// Counters are what the cluster has done up to that index.
func (v *View) Counters() Counters { return v.State.Counters }

// ClusterID is the cluster's id in hex, "" before it has one.
func (v *View) ClusterID() string {
	if v.State.cluster == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(v.State.cluster[:])
}

// NextDueMS is when the earliest timer is due, as NowMS tells the time; 0 when there is none.
func (v *View) NextDueMS() (due int64) {
	var closed error
	defer record.Catch(&closed)
	first := func(tag byte) (due int64) {
		v.Disk.Scan([]byte{tag}, []byte{tag + 1}, func(k, _ []byte) bool {
			due, _, _ = record.ParseTimer(k)
			return false
		})
		return due
	}
	return sooner(first(record.TagTimer), v.State.Elapsed(first(record.TagWall)))
}

// ErrNotFound is returned by a View for an id that the state does not have.
var ErrNotFound = errors.New("fsm: not found")
