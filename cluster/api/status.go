package api

import "time"

// Status is what this node knows about the cluster and itself.
type Status struct {
	ClusterID     string // "" = not yet known
	NodeID        string
	LeaderID      string // "" = no leader known
	LeaderAddress string // of its API
	Term          uint64
	CommitIndex   uint64
	AppliedIndex  uint64
	FlushedIndex  uint64 // the state is on disk up to here
	FirstLogIndex uint64 // 0 = the log is empty
	LastLogIndex  uint64
	LogBytes      uint64 // of the entries stored since this process began, also of those that were cut since
	Nodes         []NodeStatus
	Version       string

	ClockMS           int64 // this node's wall clock, unix milliseconds
	ElapsedMS, WallMS int64 // the cluster's times (engine.Clock); 0: not known here

	ClusterVersion uint32   // of what entries of the log do
	NewestVersion  uint32   // that this program knows
	MembersIndex   uint64   // the log's entry that has the list Nodes; 0 = a change of it is not committed yet
	Process        string   // drawn anew at each start
	Advertised     string   // ServerAddress of this node
	Founders       string   // the peers that a node without data waits for
	AbsentFounders []string // those of them that have not answered yet
	DiskFull       bool     // this node has no room for new jobs
	GivingWay      []string // namespaces that this node, as the leader, has slowed down lately
	BackupFollows  bool     // a continuous backup has contacted this node since it started
	BackedUpIndex  uint64   // that a backup which follows the log has told this node it has; 0: none has

	Disk DiskStatus

	// Results of comparing state hashes with the voters, as log indexes; 0 = none.
	VerifiedIndex uint64 // the latest at which this node agreed with a majority
	DivergedIndex uint64 // where it differed from an agreeing majority
	DisputedIndex uint64 // where it differed from another voter, and no majority agreed
}

// NodeStatus is a member, as the answering node sees it.
type NodeStatus struct {
	ID, RaftAddress, APIAddress string
	Voter, Leader               bool
	Reachable                   bool          // from the answering node: a leader goes by Raft's messages, the others by the API
	AppliedIndex                uint64        // as it said a moment ago; 0: it has not answered lately
	Behind                      uint64        // how many entries it had yet to apply then that another node had applied
	NewestVersion               uint32        // that its program knows; 0: not known here
	ClockAhead                  time.Duration // of the cluster's wall time; 0 also when it is not known here
}

// Quorum is how many of the voters the answering node reaches, itself among them, and how many there are.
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

// DiskStatus is a node's use of its disk.
type DiskStatus struct {
	FreeBytes     uint64
	ReservedBytes uint64 // with less free, the node has no room for new jobs; 0: the disk's size is unknown
	StateBytes    uint64 // of the state store's tables
	KeptBytes     uint64 // of the stored jobs
	Rejecting     string // why the cluster rejects new jobs, as this node sees it; "": it accepts them
	Rejected      uint64 // requests that this node has rejected for that reason since it started
}
