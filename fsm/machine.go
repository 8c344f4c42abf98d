package fsm

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/namespaces"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/tokens"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
)

// Machine is the replicated state machine. Only Apply changes it. Reads go through View, at any
// time and from any goroutine.
type Machine struct{ *kernel.Machine }

// Open opens or creates the state in dir, and rebuilds the in-memory state from it.
func Open(fs vfs.FS, dir string, o Options) (*Machine, error) {
	m, err := kernel.Open(fs, dir, o, features{})
	if err != nil {
		return nil, err
	}
	return &Machine{m}, nil
}

// Restore builds the state from a snapshot in the new directory dir, verifies it, makes it durable
// and opens it. After an error, such as a full disk, it removes the directory.
func Restore(fs vfs.FS, dir string, r io.Reader, o Options) (*Machine, SnapshotMeta, error) {
	m, w, err := kernel.Restore(fs, dir, r, o, features{})
	if err != nil {
		return nil, w, err
	}
	return &Machine{m}, w, nil
}

// RestoreSnapshot is like Restore, but closes the restored state.
func RestoreSnapshot(fs vfs.FS, dir string, r io.Reader, o Options) (SnapshotMeta, error) {
	m, w, err := Restore(fs, dir, r, o)
	if err != nil {
		return w, err
	}
	return w, m.Close()
}

// PeekSnapshot returns the cluster ID and the applied index from the start of a snapshot, without
// verifying the rest. Both are zero if the cluster was never initialized.
func PeekSnapshot(r io.Reader) (cluster string, index uint64, err error) {
	state, err := peekState(r)
	if err != nil || state.Cluster == [16]byte{} {
		return "", 0, err
	}
	return hex.EncodeToString(state.Cluster[:]), state.Index, nil
}

// PeekApplied is like PeekSnapshot, but returns the index and the term of the last applied entry.
func PeekApplied(r io.Reader) (index, term uint64, err error) {
	state, err := peekState(r)
	return state.Index, state.Term, err
}

func peekState(r io.Reader) (state meta.State, err error) {
	stored, err := store.PeekState(r)
	if err != nil || stored == nil {
		return state, err
	}
	func() {
		defer record.Catch(&err)
		state = meta.DecodeState(stored)
	}()
	if err != nil {
		return state, fmt.Errorf("%w (%v)", ErrSnapshot, err)
	}
	return state, nil
}

// View is a consistent snapshot of the state at one log index. Close it promptly, because it keeps
// the store from reclaiming space. It is not safe for concurrent use. Its methods come from package
// view (jobs, tasks, queues and workers) and from the packages of the features.
type View struct {
	*kernel.View
	ofJobs
	ofSchedules
	ofBatches
	ofDead
	ofLogs
	ofWebhooks
	ofAudit
	ofNamespaces
	ofSignals
	ofCatalog
}

type (
	ofJobs       = view.View
	ofSchedules  = schedules.View
	ofBatches    = batches.View
	ofDead       = deadletter.View
	ofLogs       = tasklog.View
	ofWebhooks   = webhooks.View
	ofAudit      = audit.View
	ofNamespaces = namespaces.View
	ofSignals    = signals.View
	ofCatalog    = catalog.View
)

// View opens a view of the last committed state. Once the machine is closing, its reads fail with
// pebble.ErrClosed.
func (m *Machine) View() *View {
	v := m.Machine.View()
	return &View{
		v, view.Of(v), schedules.Of(v), batches.Of(v), deadletter.Of(v), tasklog.Of(v), webhooks.Of(v), audit.Of(v), namespaces.Of(v),
		signals.Of(v), catalog.View{View: v},
	}
}

// Read calls f with a view whose scans fail with ctx's error once ctx is done.
func (m *Machine) Read(ctx context.Context, f func(*View) error) (err error) {
	v := m.View()
	defer v.Close()
	defer record.Catch(&err) // for the queries that return no error
	v.Disk.Store.StopWith(ctx)
	return f(v)
}

// ReadLeases is View.ListedLeases. It opens no view if there is nothing to read.
func (m *Machine) ReadLeases(session uint64, listed []ListedLease) ([]Grant, []Revoke, error) {
	if len(listed) == 0 {
		return nil, nil, nil
	}
	v := m.View()
	defer v.Close()
	return v.ListedLeases(session, listed)
}

// Tokens returns the cluster's API tokens. It returns nil if there are none, in which case callers
// need no token.
func (m *Machine) Tokens() *Tokens { return tokens.Of(m.Machine) }

// NodeRemoved reports whether a node is recorded as removed. It is safe for concurrent use.
func (m *Machine) NodeRemoved(id string) bool { return tokens.NodeRemoved(m.Machine, id) }

// Dump returns the whole state as text, for tests, `fanfold debug` and bug reports. It reads every
// record.
func (m *Machine) Dump() string { return dump(m.Machine) }

// WarnOfSchedules logs a warning for each stored schedule that does not run as its author probably
// intended. It examines up to n schedules, starting at the cursor from (nil for the first), and
// returns the next cursor, or nil after the last schedule.
func (m *Machine) WarnOfSchedules(from []byte, n int) (next []byte, err error) {
	return schedules.WarnOfSchedules(m.Machine, from, n)
}

// BacklogOffsets returns what must be added to Reading.Routes to get the waiting tasks of each
// route. It reads every running job.
func (m *Machine) BacklogOffsets() (map[Route]int64, error) {
	v, counted, err := m.BacklogView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	offsets, err := view.Of(v).Backlog()
	if err != nil {
		return nil, err
	}
	for r, n := range counted { // Order-independent: each route is adjusted by itself.
		offsets[r] -= n
	}
	return offsets, nil
}
