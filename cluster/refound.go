package cluster

import (
	"bytes"
	"cmp"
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

	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
)

// Refound says how a node begins a new cluster with an old state.
type Refound struct {
	NodeID  string // as Config.NodeID
	DataDir string // empty, or not there yet
	// RaftAddress and APIAddress are where others reach the node; one that is started at others says so itself. Default: those of Config.
	RaftAddress, APIAddress string
	OpenLogs                func(dir string) (LogStores, error) // WALLogs
	Logger                  *slog.Logger
	// Peers, in place of NodeID and the addresses, are all members. Each gets a directory of its name below DataDir.
	Peers []Peer
	// Advance may apply entries that follow the snapshot, and says which moment the state is of then. Default: none, and not known.
	Advance func(*fsm.Machine) (time.Time, error)
}

// Refounded is what has come of it.
type Refounded struct {
	Before  string    `json:"before"`      // the cluster that the state was of
	Cluster string    `json:"cluster"`     // the new one
	Until   uint64    `json:"until"`       // the last entry of the old one's log that is in the state
	At      time.Time `json:"at,omitzero"` // as Advance says
}

// A fence is the place of a grant in the log. So the log of a new cluster, and the numbers of its workers' sessions, begin far above the end of the state that it has: above
// all that the old cluster has given since, and a cluster that was restored from the same backup before.
const (
	fenceGap = 1 << 32
	// gapPerMS is more entries than a cluster writes: the gap grows by the age of the state.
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

// Run makes the data directories of a cluster's members, from a snapshot. The cluster has an identity of its own: members of the old one
// that still run do not mix with it. On an error nothing is left.
func (f Refound) Run(snapshot io.Reader) (done Refounded, err error) {
	if f.OpenLogs == nil {
		f.OpenLogs = WALLogs
	}
	f.Logger = cmp.Or(f.Logger, slog.Default())
	dirOf := func(p Peer) string { return filepath.Join(f.DataDir, p.ID) }
	if len(f.Peers) == 0 {
		f.Peers = []Peer{{f.NodeID, cmp.Or(f.RaftAddress, DefaultRaftAddress), cmp.Or(f.APIAddress, DefaultAPIAddress)}}
		dirOf = func(Peer) string { return f.DataDir }
	}
	for _, p := range f.Peers {
		if !nodeIDForm.MatchString(p.ID) || p.ID == "." || p.ID == ".." {
			return done, fmt.Errorf("invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores", p.ID)
		}
	}
	if err := errors.Join((&Config{NodeID: f.Peers[0].ID, Peers: f.Peers}).peerProblems()...); err != nil {
		return done, err
	}
	if names, err := os.ReadDir(f.DataDir); err == nil && len(names) > 0 {
		return done, fmt.Errorf("%s is not empty: restore needs an empty directory", f.DataDir)
	}
	lock, err := lockDataDir(vfs.Default, dirOf(f.Peers[0]))
	if err != nil {
		return done, err
	}
	defer func() {
		err = errors.Join(err, lock.Close())
		if err != nil {
			names, _ := os.ReadDir(f.DataDir)
			for _, name := range names {
				err = errors.Join(err, os.RemoveAll(filepath.Join(f.DataDir, name.Name())))
			}
		}
	}()
	var first string // its state
	var at fsm.Witness
	for _, p := range f.Peers {
		dir, err := openStateDir(vfs.Default, filepath.Join(dirOf(p), "state"))
		if err != nil {
			return done, err
		}
		now, err := dir.current()
		if err != nil {
			return done, err
		}
		if path := dir.join(now.name()); first == "" {
			first = path
			done, at, err = f.state(path, snapshot)
		} else {
			err = cloneState(first, path)
		}
		if err == nil {
			err = dir.flip(current{number: now.number, installed: at.Index})
		}
		if err == nil {
			err = f.member(dirOf(p), at.Term, identity{Node: p.ID, Cluster: done.Cluster})
		}
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// state makes what all members begin with, and says where their log begins.
func (f Refound) state(path string, snapshot io.Reader) (done Refounded, w fsm.Witness, err error) {
	options := fsm.Options{Logger: f.Logger, Background: func(hash func()) { go hash() }}
	machine, _, err := fsm.Restore(vfs.Default, path, snapshot, options)
	if err != nil {
		return done, w, err
	}
	if f.Advance != nil {
		done.At, err = f.Advance(machine)
	}
	if err == nil {
		w, err = machine.Flush()
	}
	done.Until, done.Before = w.Index, machine.ClusterID()
	guarded := machine.Tokens() != nil
	if err := errors.Join(err, machine.Close()); err != nil {
		return done, w, err
	}
	gap := gapSince(done.At)
	if done.Cluster, err = rename(vfs.Default, path, done.Before, guarded, gap); err != nil {
		return done, w, err
	}
	if machine, err = fsm.Open(vfs.Default, path, options); err != nil {
		return done, w, err
	}
	var members raft.Configuration
	for _, p := range f.Peers {
		members.Servers = append(members.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: ServerAddress(p.RaftAddress, p.APIAddress)})
	}
	begin, term := w.Index+gap, w.Term+1
	if err = machine.SetConfiguration(begin, term, raft.EncodeConfiguration(members)); err == nil {
		w, err = machine.Flush()
	}
	return done, w, errors.Join(err, machine.Close())
}

// cloneState copies a closed state. Its tables never change, so that links will do.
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
	return durable.SyncDir(vfs.Default, to)
}

// member writes what a node has beside its state.
func (f Refound) member(dir string, term uint64, who identity) error {
	logs, err := f.OpenLogs(filepath.Join(dir, "raft"))
	if err != nil {
		return err
	}
	if err := errors.Join((&logstore.ChecksumStable{StableStore: logs.Stable}).SetUint64([]byte(logstore.TermKey), term), logs.Close()); err != nil {
		return err
	}
	return writeIdentity(vfs.Default, dir, who)
}

// machineRecord is the key of the state machine's own record, which has the cluster's id (docs/internals/records.md).
var machineRecord = []byte("\x01state")

// rename gives a closed state the id of a new cluster. No entry of a log can: an id is for ever. The nodes of one that asks for tokens are given
// something new to know each other by.
func rename(fs vfs.FS, path, before string, guarded bool, gap uint64) (after string, err error) {
	old, err := hex.DecodeString(before)
	if err != nil || len(old) != transport.ClusterIDLen/2 {
		return "", fmt.Errorf("the state is from cluster %q, which was never initialized", before)
	}
	db, err := pebble.Open(path, &pebble.Options{FS: fs, DisableWAL: true, FormatMajorVersion: pebble.FormatTableFormatV6, Logger: quiet{}})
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
	renamed, err := renameRecord(record, old, id, gap)
	if err != nil {
		return "", err
	}
	if err := db.Set(machineRecord, renamed, pebble.NoSync); err != nil {
		return "", err
	}
	if guarded {
		random := make([]byte, 32)
		rand.Read(random)
		key, value := fsm.NodesRecord(random)
		if err := db.Set(key, value, pebble.NoSync); err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(id), db.Flush()
}

// renameRecord changes the two things of the machine's record that another cluster must not share: its id, and before that the number of the last session
// of a worker. A worker that has outlived the old cluster comes back with its number, which must not be another one's by then.
func renameRecord(record, old, id []byte, gap uint64) ([]byte, error) {
	at := 1 // after the record's version: the index, the term, the time, the last place in a lane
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

// quiet takes what Pebble says of every file that it opens.
type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf("cluster: the state's store: "+format, args...))
}
