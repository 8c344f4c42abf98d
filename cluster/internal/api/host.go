package api

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// Host is what the API server needs from its node. cluster.Node implements it. All methods are safe
// for concurrent use.
type Host interface {
	// Machine returns the current state machine. Installing a snapshot replaces it, so callers must
	// not keep it.
	Machine() *fsm.Machine
	// Leading returns the engine of the current term if this node is the leader and ready.
	Leading() (*engine.Engine, bool)
	// LeaderAPI returns the API address of the leader as far as this node knows.
	LeaderAPI() (address string, known bool)
	// Status describes the cluster as this node sees it.
	Status() Status
	// Unready says why this node should not get traffic although it knows a leader. It is empty if
	// the node is ready.
	Unready() string
	// ClusterID returns the cluster's ID, or "" if this node does not know it yet.
	ClusterID() string
	// AddNode adds a member and returns the cluster's ID. clusterID is the cluster that the node
	// already belongs to, if any; a node of another cluster is rejected. Leader only.
	AddNode(ctx context.Context, id, raftAddress, apiAddress, clusterID string) (string, error)
	// RemoveNode removes a member. Leader only.
	RemoveNode(ctx context.Context, id string) error
	// TransferLeadership makes another voter the leader. If to is empty, Raft chooses. Leader only.
	TransferLeadership(ctx context.Context, to string) error
	// FinishUpgrade raises the cluster's version to the newest that all members know, and returns
	// it. Leader only.
	FinishUpgrade(ctx context.Context, e *engine.Engine) (uint32, error)
	// HashNextRange makes all replicas hash the range of the next periodic check. Leader only.
	HashNextRange(ctx context.Context, e *engine.Engine) (index uint64, err error)
	// NodeHash returns this node's state hash at an index. It waits until the hash is known or ctx
	// ends.
	NodeHash(ctx context.Context, index uint64) (hash string, known bool)
}

// requestObserver is a Host that records how long it took to serve each call as the leader.
type requestObserver interface {
	ObserveRequest(call string, took time.Duration)
}

// Status is what this node knows about the cluster and itself.
type Status struct {
	ClusterID     string // "" = not yet known
	NodeID        string
	LeaderID      string // "" = no leader known
	LeaderAddress string // the leader's API address
	Term          uint64
	CommitIndex   uint64
	AppliedIndex  uint64
	FlushedIndex  uint64 // the state is on disk up to here
	FirstLogIndex uint64 // 0 = the log is empty
	LastLogIndex  uint64
	LogBytes      uint64 // written to the log since this process started, including compacted entries
	Nodes         []NodeStatus
	Version       string

	ClockMS           int64 // this node's wall clock, unix milliseconds
	ElapsedMS, WallMS int64 // the cluster's times (engine.Clock); 0 if unknown here

	ClusterVersion uint32   // the version that determines the effect of log entries
	NewestVersion  uint32   // the newest cluster version that this binary supports
	MinVersion     uint32   // the oldest at which it runs jobs
	MembersIndex   uint64   // the log index of the membership in Nodes; 0 while a change is uncommitted
	Process        string   // a random ID, new at each start
	Advertised     string   // this node's Raft ServerAddress
	Founders       string   // the bootstrap peers that a node without data waits for
	AbsentFounders []string // the bootstrap peers that have not responded yet
	DiskFull       bool     // this node has no room for new jobs
	GivingWay      []string // namespaces that this node has recently throttled as the leader
	BackupFollows  bool     // a continuous backup has contacted this node since it started
	BackedUpIndex  uint64   // the index that a continuous backup has confirmed to this node; 0 if none

	Restorable restorewindow.Report // what continuous backups have reported to any node

	RestorePaused      bool      // the cluster was restored, and has not been resumed
	CertificateExpires time.Time // zero without TLS
	SnapshotTooLarge   bool      // the disk had no room for the latest snapshot from the leader
	BootstrapsAlone    bool      // with an empty data directory, this node would start a cluster of its own
	ClaimedBy          string    // it has done so, and the cluster with this ID calls it as a member
	Blocked            string    // why this sole member does not serve beside another cluster; "": it may

	Disk DiskStatus
	Load LoadStatus

	// Results of comparing state hashes with the voters, as log indexes; 0 = none.
	VerifiedIndex uint64 // the latest at which this node agreed with a majority
	DivergedIndex uint64 // where it differed from an agreeing majority
	DisputedIndex uint64 // where it differed from another voter, and no majority agreed

	// LastIncidents are the internal errors of the last entry that had any since this node started.
	// The node may still be applying that entry.
	LastIncidents []fsm.Incident
}

// NodeStatus describes a member as this node sees it.
type NodeStatus struct {
	ID, RaftAddress, APIAddress string
	Voter, Leader               bool
	Reachable                   bool          // its API responds and, if this node leads, so does its Raft port
	AppliedIndex                uint64        // as last reported; 0 if it has not responded recently
	Behind                      uint64        // how many entries it then lagged behind another node
	Stalled                     time.Duration // its lag: how long ago another node applied an entry that it lacks
	NewestVersion               uint32        // the newest that its binary supports; 0 if unknown
	ClockAhead                  time.Duration // relative to the cluster's wall time; 0 if unknown
}

// Quorum returns the number of voters that this node reaches, including itself, and the number of
// all voters.
func (s *Status) Quorum() (reached, voters int) {
	for _, node := range s.Nodes {
		if node.Voter {
			voters++
			if node.Reachable {
				reached++
			}
		}
	}
	return reached, voters
}

// FailuresTolerated returns how many more voters can fail before the cluster stops.
func (s *Status) FailuresTolerated() uint32 { return briefStatus(s).Protection.FailuresTolerated }

// LoadStatus is the use that callers make of a node's file descriptors and memory.
type LoadStatus struct {
	Streams, MaxStreams uint64 // streams and long polls
	RejectedStreams     uint64 // since the node started
	ShedRequests        uint64 // rejected or aborted for lack of memory since the node started
}

// DiskStatus is a node's use of its disk.
type DiskStatus struct {
	FreeBytes     uint64
	ReservedBytes uint64 // with less free, the node has no room for new jobs; 0: the disk's size is unknown
	StateBytes    uint64 // of the state store's tables
	KeptBytes     uint64 // of the stored jobs
	Rejecting     string // why the cluster rejects new jobs, as this node sees it; "": it accepts them
	Rejected      uint64 // requests that this node has rejected for that reason since it started
	PausedMS      int64  // since when the disk pause is in effect, unix milliseconds; 0: it is not

	SyncTime time.Duration // the median of recent appends to the log; 0: there were too few
	Slow     bool          // SyncTime is too long
}
