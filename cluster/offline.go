package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

// Refound restores a backup: it creates the data directories of a new cluster from a snapshot.
type Refound struct {
	NodeID  string // as Config.NodeID
	DataDir string // must be empty or not exist
	// RaftAddress and APIAddress are the node's advertised addresses, with the defaults of Config.
	// A node that is started with other addresses updates them itself.
	RaftAddress, APIAddress string
	OpenLogs                func(dir string) (LogStores, error) // default: WALLogs
	Logger                  *slog.Logger
	// Peers lists all members, instead of NodeID and the addresses. Each gets a subdirectory of
	// DataDir named after its ID.
	Peers []Peer
	// Advance may apply entries that follow the snapshot, and returns the point in time that the
	// state then represents. By default nothing is applied, and the time is unknown.
	Advance func(*fsm.Machine) (time.Time, error)
}

// Run creates the members' data directories from a snapshot. The cluster gets a new ID, so that
// surviving members of the old one cannot mix with it. On error it removes what it created.
func (f Refound) Run(snapshot io.Reader) (done Refounded, err error) {
	if f.OpenLogs == nil {
		f.OpenLogs = WALLogs
	}
	f.Logger = cmp.Or(f.Logger, slog.Default())
	restore := Restore{DataDir: f.DataDir, Subdirs: len(f.Peers) > 0, Logger: f.Logger, Advance: f.Advance}
	restore.OpenLogs = func(dir string) (logstore.Stores, error) {
		stores, err := f.OpenLogs(dir)
		return logstore.Stores(stores), err
	}
	if len(f.Peers) == 0 {
		f.Peers = []Peer{{f.NodeID, cmp.Or(f.RaftAddress, DefaultRaftAddress), cmp.Or(f.APIAddress, DefaultAPIAddress)}}
	}
	for _, p := range f.Peers {
		if !nodeIDPattern.MatchString(p.ID) || p.ID == "." || p.ID == ".." {
			return done, fmt.Errorf("invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores", p.ID)
		}
	}
	if err := errors.Join((&Config{NodeID: f.Peers[0].ID, Peers: f.Peers}).peerProblems()...); err != nil {
		return done, err
	}
	for _, p := range f.Peers {
		restore.Members = append(restore.Members, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: ServerAddress(p.RaftAddress, p.APIAddress),
		})
	}
	return restore.Run(snapshot)
}
