package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/offline"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The entry points of internal/offline, which documents the details.

type (
	// Replay is the result of ReplayLog.
	Replay = offline.Replay
	// LogRecord is an entry of a node's log.
	LogRecord = offline.LogRecord
	// Restored is the result of a restore.
	Restored = offline.Restored
)

// Errors of SkipEntry.
var (
	ErrNoEntry      = offline.ErrNoEntry
	ErrEntryApplied = offline.ErrEntryApplied
)

// ErrIncomplete reports that SnapshotOfDisk has written a valid snapshot, but could not apply the
// whole log to it.
var ErrIncomplete = offline.ErrIncomplete

// ReplayLog replays the log of a stopped node, which must start at index 1, into an empty state in
// memory. It reports the state hash at every HashState command.
func ReplayLog(ctx context.Context, dataDir string, logger *slog.Logger) (*Replay, error) {
	return offline.ReplayLog(ctx, dataDir, logger)
}

// WalkLog calls visit for every entry in the log of a stopped node, in order, until it returns an
// error. Entries at the end may never have been committed.
func WalkLog(ctx context.Context, dataDir string, visit func(LogRecord) error) error {
	return offline.WalkLog(ctx, dataDir, visit)
}

// SkipEntry makes a stopped node skip the commands of a log entry or, if timer is set, that timer.
// It must be run on every node that has the entry before any of them is restarted.
func SkipEntry(dataDir string, index uint64, timer string) error {
	return offline.SkipEntry(dataDir, index, timer)
}

// SnapshotOfDisk writes a snapshot of a stopped node's state with its whole log applied. It works
// on a copy in scratch. Damage may cause ErrIncomplete, or an ExitError with ExitCorruption.
func SnapshotOfDisk(
	ctx context.Context, dataDir, scratch string, logger *slog.Logger, to io.Writer,
) (fsm.SnapshotMeta, error) {
	return offline.SnapshotOfDisk(ctx, dataDir, scratch, logger, to)
}

// ErrSeveralMembers is returned by ResumeStopped for a node that is not its cluster's only member.
var ErrSeveralMembers = offline.ErrSeveralMembers

// ResumeStopped ends the pause of a restored node that is stopped, and is its cluster's only member.
// It first calls confirm with what the node will then do, and changes nothing if that fails.
func ResumeStopped(
	ctx context.Context, dataDir string, logger *slog.Logger, confirm func(*apiv1.ResumeClusterResponse) error,
) error {
	return offline.Resume(ctx, dataDir, logger, confirm)
}

// Restore restores a backup: it creates the data directories of a new cluster from a snapshot. That
// cluster starts paused.
type Restore struct {
	NodeID  string // as Config.NodeID
	DataDir string // must be missing, empty, or left by an unfinished restore
	// RaftAddress and APIAddress are the node's advertised addresses, with the defaults of Config.
	// A node that is started with other addresses updates them itself.
	RaftAddress, APIAddress string
	OpenLogs                func(dir string) (LogStores, error) // default: WALLogs
	Logger                  *slog.Logger
	// Peers lists all members, instead of NodeID and the addresses. Each gets a subdirectory of
	// DataDir named after its ID.
	Peers []Peer
	// HasSecret makes directories that start only with Config.SecretFile.
	HasSecret bool
	// Advance may apply entries that follow the snapshot, and returns the point in time that the
	// state then represents. By default nothing is applied, and the time is unknown.
	Advance func(*fsm.Machine) (time.Time, error)
}

// Run creates the members' data directories from a snapshot. The cluster gets a new ID, so that
// surviving members of the old one cannot mix with it. After an error or a crash, the directories
// stay marked as unfinished: no node starts from them, and another Run replaces them.
func (f Restore) Run(snapshot io.Reader) (done Restored, err error) {
	restore, err := f.plan()
	if err != nil {
		return done, err
	}
	return restore.Run(snapshot)
}

// MarkUnfinished marks the directories as Run does first. Call it before fetching the snapshot, so
// that no node starts an empty cluster in them if that fails.
func (f Restore) MarkUnfinished() error {
	restore, err := f.plan()
	if err != nil {
		return err
	}
	return restore.MarkUnfinished()
}

// plan fills in the defaults, and validates the members.
func (f Restore) plan() (offline.Restore, error) {
	if f.OpenLogs == nil {
		f.OpenLogs = WALLogs
	}
	f.Logger = cmp.Or(f.Logger, slog.Default())
	restore := offline.Restore{DataDir: f.DataDir, Subdirs: len(f.Peers) > 0, Logger: f.Logger, Advance: f.Advance}
	restore.HasSecret = f.HasSecret
	restore.OpenLogs = func(dir string) (logstore.Stores, error) {
		stores, err := f.OpenLogs(dir)
		return logstore.Stores(stores), err
	}
	if len(f.Peers) == 0 {
		f.Peers = []Peer{{f.NodeID, cmp.Or(f.RaftAddress, DefaultRaftAddress), cmp.Or(f.APIAddress, DefaultAPIAddress)}}
	}
	for _, p := range f.Peers {
		if !nodeIDPattern.MatchString(p.ID) || p.ID == "." || p.ID == ".." {
			return restore, fmt.Errorf("invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores",
				p.ID)
		}
	}
	if err := errors.Join((&Config{NodeID: f.Peers[0].ID, Peers: f.Peers}).peerProblems()...); err != nil {
		return restore, err
	}
	for _, p := range f.Peers {
		restore.Members = append(restore.Members, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: ServerAddress(p.RaftAddress, p.APIAddress),
		})
	}
	return restore, nil
}
