package kernel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// Exit codes of a node that cannot continue (docs/errors.md).
const (
	ExitStateStore = store.ExitFailure
	ExitVersion    = store.ExitVersion
	ExitCorruption = store.ExitCorruption
)

// ExitCode returns the exit code for an error of Apply, Flush or SetConfiguration.
func ExitCode(err error) int { return store.ExitCode(err) }

// ErrSnapshot is returned for a snapshot that is damaged, truncated or of another version.
var ErrSnapshot = store.ErrSnapshot

// SnapshotMeta is snapshot metadata: a position in the Raft log, and the configuration in force
// there.
type SnapshotMeta = store.SnapshotMeta

// Enter commits the pending changes and begins a read without a View. The caller must end it with
// m.Readers.Leave, unless Enter returns pebble.ErrClosed.
func (m *Machine) Enter() error {
	m.Settle()
	return m.Readers.Enter()
}

// Leave ends a read that Enter has begun.
func (m *Machine) Leave() { m.Readers.Leave() }

// SetConfiguration stores a Raft configuration, and advances the applied index to its entry. It
// must be called in log order, by the goroutine that calls Apply.
func (m *Machine) SetConfiguration(index, term uint64, conf []byte) (err error) {
	defer record.Catch(&err)
	m.applying.Lock()
	defer m.applying.Unlock()
	if index <= m.confIndex {
		return nil
	}
	if m.Tx != nil {
		m.commit()
	}
	if index > m.State.Index {
		m.State.Index, m.State.Term = index, term
	}
	var b store.Buffer
	b.SetLast(record.KeyConf(), store.EncodeConfiguration(index, conf))
	b.SetLast(record.KeyState(), m.State.Encode())
	record.Must(m.Store.Commit(&b))
	m.mu.Lock()
	m.conf, m.confIndex = bytes.Clone(conf), index
	m.mu.Unlock()
	m.publish()
	return nil
}

// Configuration returns the last applied Raft configuration and its log index, or 0 if there is
// none.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.confIndex, m.conf
}

// Flush makes everything that was applied durable, and returns its position. The Raft log must keep
// every later entry. A closed machine has flushed everything.
func (m *Machine) Flush() (SnapshotMeta, error) {
	if m.Readers.Enter() != nil {
		return m.Flushed(), nil
	}
	defer m.Readers.Leave()
	if err := m.commitPending(); err != nil {
		return SnapshotMeta{}, err
	}
	m.mu.Lock()
	w := m.stored
	w.Configuration, w.ConfigurationIndex = m.conf, m.confIndex
	m.mu.Unlock()
	if err := m.Store.Flush(); err != nil {
		return SnapshotMeta{}, fmt.Errorf("fsm: flush: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.Index >= m.flushed.Index {
		m.flushed = w
	}
	return m.flushed, nil
}

// Flushed returns the result of the last Flush.
func (m *Machine) Flushed() SnapshotMeta {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.flushed
}

// TableWrites returns the number of completed writes to the store's tables. A flush may take long
// on a busy machine; as long as this number grows, the disk is not hung.
func (m *Machine) TableWrites() uint64 { return m.Store.TableWrites() }

// CommittedBytes is the size of all changes that were written to the store since it was opened.
func (m *Machine) CommittedBytes() uint64 { return m.Store.CommittedBytes() }

// DiskBytes is the approximate size of the store's files, or 0 when it is closed.
func (m *Machine) DiskBytes() uint64 { return m.Store.DiskBytes() }

// jobRecordBytes is the estimated size of a job's records, without its input and results.
const jobRecordBytes = 256

// storedJobBytes estimates the size of all stored jobs. The caller holds m.applying.
func (m *Machine) storedJobBytes() uint64 {
	jobs := m.State.JobsSubmitted - min(m.State.JobsPurged, m.State.JobsSubmitted)
	return m.Names.Total.Bytes + jobs*jobRecordBytes
}

// Usage returns the size of the store's tables, and the estimated size of the jobs in them: their
// inputs and results, plus 256 bytes for each job. It does not wait for the disk or for Apply.
func (m *Machine) Usage() (stored, kept uint64) { return m.Store.TableBytes(), m.jobBytes.Load() }

// Reclaim compacts the key ranges that hold mostly deleted data, if they are worth it. It does not
// change the state, and runs beside Apply. One goroutine should call it every few seconds, with the
// disk's free bytes, and with urgent set when the disk is nearly full. It returns when the
// compactions are done, ctx is done or the machine closes.
func (m *Machine) Reclaim(ctx context.Context, free uint64, urgent bool) error {
	if m.Store.NeedsFlush() { // for example after many runs of a continue-as-new job with a map
		if _, err := m.Flush(); err != nil {
			return err
		}
	}
	index, _ := m.Applied()
	return m.Store.Reclaim(ctx, store.Pressure{Index: index, LiveBytes: m.jobBytes.Load(), FreeBytes: free, Urgent: urgent}, m.Settle)
}

// WriteSnapshot streams the committed state and returns its position. It may run beside Apply.
func (m *Machine) WriteSnapshot(w io.Writer) (SnapshotMeta, error) {
	return m.writeSnapshot(w, record.TagConf)
}

// WriteBackup is WriteSnapshot without the secret by which nodes authenticate each other.
func (m *Machine) WriteBackup(w io.Writer) (SnapshotMeta, error) {
	return m.writeSnapshot(w, record.TagConf, record.TagNodes)
}

func (m *Machine) writeSnapshot(w io.Writer, without ...byte) (at SnapshotMeta, err error) {
	err = m.withSnapshot(func(position SnapshotMeta, write func(io.Writer) error) error {
		at = position
		return write(w)
	}, without...)
	return at, err
}

// WithSnapshot pins the committed state while use runs. Each call of write streams the same bytes,
// those of WriteSnapshot, so that a sender can count them first.
func (m *Machine) WithSnapshot(use func(at SnapshotMeta, write func(io.Writer) error) error) error {
	return m.withSnapshot(use, record.TagConf)
}

func (m *Machine) withSnapshot(use func(SnapshotMeta, func(io.Writer) error) error, without ...byte) (err error) {
	defer record.Catch(&err)
	m.Settle()
	snapshot, err := m.Store.Snapshot()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	var at SnapshotMeta
	if b := snapshot.Get(record.KeyState()); b != nil {
		s := meta.DecodeState(b)
		at.Index, at.Term = s.Index, s.Term
	}
	at.ConfigurationIndex, at.Configuration = snapshot.Configuration()
	return use(at, func(w io.Writer) error { return snapshot.WriteStream(w, at, without...) })
}

// StoredIndex returns the applied index of the state in dir, which must not be open. It changes
// nothing.
func StoredIndex(fs vfs.FS, dir string) (index uint64, err error) {
	defer record.Catch(&err)
	b, err := store.ReadClosed(fs, dir, record.KeyState())
	if b != nil {
		index = meta.DecodeState(b).Index
	}
	return index, err
}
