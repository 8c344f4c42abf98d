package fsm

import (
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/signals"
	"github.com/fanfold/fanfold/fsm/tasklog"
	"github.com/fanfold/fanfold/fsm/tokens"
	"github.com/fanfold/fanfold/fsm/view"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// Machine is the replicated state: Apply is its only way to change. Reads go through View, at any
// time, from any goroutine.
type Machine struct{ *kernel.Machine }

// Open opens the state in dir, or begins it. All memory state is rebuilt from what is stored.
func Open(fs vfs.FS, dir string, o Options) (*Machine, error) {
	m, err := kernel.Open(fs, dir, o, joined{})
	if err != nil {
		return nil, err
	}
	return &Machine{m}, nil
}

// Restore builds the state in the fresh directory dir, verifies all of it, makes it durable, and opens it. On an error, a disk without room for it
// among them, the directory is removed: there is no half-restored state.
func Restore(fs vfs.FS, dir string, r io.Reader, o Options) (*Machine, Witness, error) {
	m, w, err := kernel.Restore(fs, dir, r, o, joined{})
	if err != nil {
		return nil, w, err
	}
	return &Machine{m}, w, nil
}

// RestoreSnapshot is Restore for who does not need the state open.
func RestoreSnapshot(fs vfs.FS, dir string, r io.Reader, o Options) (Witness, error) {
	m, w, err := Restore(fs, dir, r, o)
	if err != nil {
		return w, err
	}
	return w, m.Close()
}

// View is the state as it was at one index: reads are consistent with each other. Close it soon; it
// holds back the store's clean-up. It may be used from any goroutine, by one at a time. What there is to read is in the packages of the
// features, and of jobs, tasks, queues and workers in package view.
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
}

type (
	ofJobs       = view.View
	ofSchedules  = schedules.View
	ofBatches    = batches.View
	ofDead       = dead.View
	ofLogs       = tasklog.View
	ofWebhooks   = webhooks.View
	ofAudit      = audit.View
	ofNamespaces = namespaces.View
	ofSignals    = signals.View
)

// View opens a view of the last committed state. Of a machine that is closed, or closes meanwhile, every read ends with pebble.ErrClosed.
func (m *Machine) View() *View {
	v := m.Machine.View()
	return &View{v, view.Of(v), schedules.Of(v), batches.Of(v), dead.Of(v), tasklog.Of(v), webhooks.Of(v), audit.Of(v), namespaces.Of(v), signals.Of(v)}
}

// Tokens are those that callers have to show; nil: there is none, and nobody has to.
func (m *Machine) Tokens() *Tokens { return tokens.Of(m.Machine) }

// NodeRemoved reports whether a node is recorded as removed. It is safe for concurrent use.
func (m *Machine) NodeRemoved(id string) bool { return tokens.NodeRemoved(m.Machine, id) }

// Dump is the one text form of the state: tests compare it, `fanfold debug` prints it, bug reports
// carry it. It reads everything.
func (m *Machine) Dump() string { return dump(m.Machine) }

// WarnOfSchedules looks at up to n stored schedules, from the one that from stands for on (nil: the first), and writes
// to the log which of them do not tick as they were meant. It returns where to go on, nil after the last.
func (m *Machine) WarnOfSchedules(from []byte, n int) (next []byte, err error) {
	return schedules.WarnOfSchedules(m.Machine, from, n)
}
