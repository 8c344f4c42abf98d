package offline

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Restore creates the data directories of a new cluster from a snapshot. cluster.Restore supplies
// the defaults, and validates the members.
type Restore struct {
	DataDir  string        // must be missing, empty, or left by an unfinished restore
	Members  []raft.Server // at least one
	Subdirs  bool          // each member gets a subdirectory named after its ID; required for several
	OpenLogs func(dir string) (logstore.Stores, error)
	Logger   *slog.Logger
	// HasSecret is recorded as datadir.Identity.Secret.
	HasSecret bool
	// Advance, if set, may apply entries that follow the snapshot. It returns the point in time that
	// the state then represents.
	Advance func(*fsm.Machine) (time.Time, error)
}

// Restored is the result of a restore.
type Restored struct {
	Before  string    `json:"before"`      // ID of the cluster that was backed up
	Cluster string    `json:"cluster"`     // ID of the new cluster
	Until   uint64    `json:"until"`       // last index of the old log that the state contains
	At      time.Time `json:"at,omitzero"` // as returned by Advance
	// Pending is what the new cluster, which starts paused, will do when it is resumed.
	Pending *apiv1.ResumeClusterResponse `json:"-"`
}

// A fencing token is the log index at which a task was dispatched. So a restored cluster's log
// indexes and worker session numbers start far above those in its state: above all that were issued
// since by the old cluster, or by one restored earlier from the same backup.
const (
	fenceGap = 1 << 32
	// gapPerMS exceeds the entries that a cluster can write in a millisecond. The gap grows with
	// the age of the state.
	gapPerMS = 10
	// gapAgeMax keeps a wrong clock from using up the 44 bits that sdk.Fence has for an index.
	gapAgeMax = 5 * 365 * 24 * time.Hour
)

func gapSince(at time.Time) uint64 {
	if at.IsZero() {
		return fenceGap
	}
	return fenceGap + gapPerMS*uint64(min(max(time.Since(at), 0), gapAgeMax).Milliseconds())
}

func (r Restore) dirOf(member raft.Server) string {
	if r.Subdirs {
		return filepath.Join(r.DataDir, string(member.ID))
	}
	return r.DataDir
}

// claim adds all directories of the restore to the targets.
func (r Restore) claim(to *targets) error {
	dirs := []string{r.DataDir}
	if r.Subdirs {
		for _, member := range r.Members {
			dirs = append(dirs, r.dirOf(member))
		}
	}
	for _, dir := range dirs {
		if err := to.add(dir); err != nil {
			return err
		}
	}
	return nil
}

// MarkUnfinished marks the directories ahead of Run.
func (r Restore) MarkUnfinished() error {
	var to targets
	err := r.claim(&to)
	return errors.Join(err, to.unlock())
}

// Run creates the members' data directories. On error they stay marked as unfinished.
func (r Restore) Run(snapshot io.Reader) (done Restored, err error) {
	var to targets
	defer func() {
		err = errors.Join(err, to.unlock())
		if err == nil && r.Subdirs { // scripts take every name in it for a member
			err = os.Remove(filepath.Join(r.DataDir, datadir.LockFile))
		}
	}()
	if err := r.claim(&to); err != nil {
		return done, err
	}
	if err := to.clear(); err != nil {
		return done, err
	}
	if done, err = r.writeMembers(snapshot); err != nil {
		return done, errors.Join(err, to.clear())
	}
	return done, to.finish()
}

func (r Restore) writeMembers(snapshot io.Reader) (done Restored, err error) {
	var first string // path of the first member's state
	var at fsm.SnapshotMeta
	for _, p := range r.Members {
		dir, err := datadir.OpenStateDir(vfs.Default, filepath.Join(r.dirOf(p), datadir.StateSubdir))
		if err != nil {
			return done, err
		}
		current, err := dir.Current()
		if err != nil {
			return done, err
		}
		if path := dir.Join(current.Name()); first == "" {
			first = path
			done, at, err = r.buildState(path, snapshot)
		} else {
			err = cloneState(first, path)
		}
		if err == nil {
			err = dir.SetCurrent(datadir.Current{Number: current.Number, Installed: at.Index})
		}
		if err == nil {
			id := datadir.Identity{Node: string(p.ID), Cluster: done.Cluster, Secret: r.HasSecret}
			err = r.writeMember(r.dirOf(p), at.Term, id)
		}
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// buildState builds the state that all members start with. w is the position at which their logs
// begin.
func (r Restore) buildState(path string, snapshot io.Reader) (done Restored, w fsm.SnapshotMeta, err error) {
	options := fsm.Options{Logger: r.Logger, Background: func(hash func()) { go hash() }}
	machine, _, err := fsm.Restore(vfs.Default, path, snapshot, options)
	if err != nil {
		return done, w, err
	}
	if r.Advance != nil {
		done.At, err = r.Advance(machine)
	}
	if err == nil {
		err = machine.PauseRestored() // after Advance, whose entries must do what they did
	}
	if err == nil {
		done.Pending, err = statusview.PreviewResume(context.Background(), machine, time.Now())
	}
	if err == nil {
		w, err = machine.Flush()
	}
	done.Until, done.Before = w.Index, machine.ClusterID()
	hasTokens := machine.Tokens() != nil
	if err := errors.Join(err, machine.Close()); err != nil {
		return done, w, err
	}
	gap := gapSince(done.At)
	if done.Cluster, err = assignClusterID(vfs.Default, path, done.Before, hasTokens, gap); err != nil {
		return done, w, err
	}
	if machine, err = fsm.Open(vfs.Default, path, options); err != nil {
		return done, w, err
	}
	members := raft.Configuration{Servers: r.Members}
	begin, term := w.Index+gap, w.Term+1
	if err = machine.SetConfiguration(begin, term, raft.EncodeConfiguration(members)); err == nil {
		w, err = machine.Flush()
	}
	return done, w, errors.Join(err, machine.Close())
}

// cloneState copies a closed state. Its tables are immutable, so they are hard-linked where
// possible.
func cloneState(from, to string) error {
	names, err := vfs.Default.List(from)
	if err = errors.Join(err, os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	for _, name := range names {
		clone := vfs.Copy
		if filepath.Ext(name) == ".sst" {
			clone = vfs.LinkOrCopy
		}
		if err := clone(vfs.Default, filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(vfs.Default, to)
}

// writeMember writes a member's term and identity.
func (r Restore) writeMember(dir string, term uint64, who datadir.Identity) error {
	logs, err := r.OpenLogs(filepath.Join(dir, datadir.RaftSubdir))
	if err != nil {
		return err
	}
	if err := errors.Join((&logstore.ChecksumStable{StableStore: logs.Stable}).SetUint64([]byte(logstore.TermKey), term), logs.Close()); err != nil {
		return err
	}
	return datadir.WriteIdentity(vfs.Default, dir, who)
}

// machineRecord is the key of the state machine's metadata record, which contains the cluster ID
// (fsm/internal/record/keys.go).
var machineRecord = []byte("\x01state")

// assignClusterID gives a closed state a new cluster ID. It writes to the store directly, because
// no log entry can change the ID. If the cluster requires tokens, it also replaces the node secret.
func assignClusterID(fs vfs.FS, path, before string, hasTokens bool, gap uint64) (after string, err error) {
	old, err := hex.DecodeString(before)
	if err != nil || len(old) != transport.ClusterIDLen/2 {
		return "", fmt.Errorf("the state is from cluster %q, which was never initialized", before)
	}
	// Pebble retries a failed flush forever, and reports it only to the listener.
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	db, err := pebble.Open(path, &pebble.Options{
		FS: fs, DisableWAL: true, FormatMajorVersion: pebble.FormatTableFormatV6,
		Logger: silentPebbleLogger{}, EventListener: &pebble.EventListener{BackgroundError: fail},
	})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	found, closer, err := db.Get(machineRecord)
	if err != nil {
		return "", err
	}
	record := bytes.Clone(found)
	if err := closer.Close(); err != nil {
		return "", err
	}
	id := make([]byte, len(old))
	rand.Read(id)
	renamed, err := rewriteMachineRecord(record, old, id, gap)
	if err != nil {
		return "", err
	}
	if err := db.Set(machineRecord, renamed, pebble.NoSync); err != nil {
		return "", err
	}
	if hasTokens {
		random := make([]byte, 32)
		rand.Read(random)
		key, value := fsm.NodesRecord(random)
		if err := db.Set(key, value, pebble.NoSync); err != nil {
			return "", err
		}
	}
	flushed, err := db.AsyncFlush()
	if err != nil {
		return "", err
	}
	select {
	case <-flushed:
		return hex.EncodeToString(id), nil
	case <-failed.Done():
		return "", context.Cause(failed)
	}
}

// rewriteMachineRecord changes the two adjacent fields of the metadata record that a new cluster
// must not share: the last worker session number and the cluster ID. A worker that outlived the old
// cluster reconnects with its session number, which must not have been reissued.
func rewriteMachineRecord(record, old, id []byte, gap uint64) ([]byte, error) {
	at := 1 // after the version, skip four varints: index, term, time, last lane position
	for range 4 {
		for at < len(record) && record[at] >= 0x80 {
			at++
		}
		at++
	}
	if at >= len(record) {
		return nil, errRecord
	}
	session, size := binary.Uvarint(record[at:])
	if size <= 0 || !bytes.HasPrefix(record[at+size:], old) {
		return nil, errRecord
	}
	renamed := binary.AppendUvarint(bytes.Clone(record[:at]), session+gap)
	return append(append(renamed, id...), record[at+size+len(old):]...), nil
}

var errRecord = errors.New("the state's metadata record has an unknown format")

// silentPebbleLogger discards Pebble's messages about the files that it opens.
type silentPebbleLogger struct{}

func (silentPebbleLogger) Infof(string, ...any)  {}
func (silentPebbleLogger) Errorf(string, ...any) {}
func (silentPebbleLogger) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf("cluster: the state's store: "+format, args...))
}
