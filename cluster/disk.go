package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/diskpressure"
)

func (n *Node) openDiskMonitor() {
	n.disk = diskpressure.Open(diskpressure.Config{
		NodeID: n.cfg.NodeID, FS: n.cfg.FS, DataDir: n.cfg.DataDir, Logger: n.logger, Ballast: n.cfg.Ballast,
		Reclaim: n.cfg.Reliable == nil, // a test may sleep for years of virtual time
	}, diskHost{n})
}

// diskHost is a Node as its disk monitor sees it.
type diskHost struct{ *Node }

func (h diskHost) Written() uint64 { return h.written() }

func (h diskHost) Stalled() bool { return h.watch.Stalled() != "" }

func (h diskHost) Servers() (servers []raft.Server, running bool) {
	i := h.instance.Load()
	if i == nil {
		return nil, false
	}
	servers, _ = i.members()
	return servers, true
}

func (h diskHost) PeerDisk(id string) (diskpressure.Report, bool) {
	peer, fresh := h.peers.get(id)
	return peer.disk, fresh
}

func (h diskHost) Informed(led time.Duration) bool {
	return led > peerStatusTTL || len(h.peers.all()) >= len(h.otherMembers())
}

// written counts the bytes that this node has added to its log and to its state. The log alone
// would not do: it is compressed, and a small entry may create many jobs.
func (n *Node) written() uint64 {
	if n.instance.Load() == nil { // the counter is created with the first instance
		return 0
	}
	return n.logs.Size.Appended() + n.replica.Machine().CommittedBytes()
}

// DiskFree returns the free bytes on the data directory's disk, if known.
func (n *Node) DiskFree() (free uint64, known bool) {
	if n.watch.Stalled() != "" {
		return 0, false // querying a stalled disk would hang too
	}
	disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir)
	return disk.AvailBytes, err == nil
}

func (n *Node) diskStatus() api.DiskStatus {
	disk := n.disk.Status()
	s := api.DiskStatus{
		FreeBytes: disk.Free, ReservedBytes: disk.Reserve, Rejected: disk.Rejected, Rejecting: disk.Rejecting,
		PausedMS: n.Machine().DiskPausedMS(),
	}
	s.StateBytes, s.KeptBytes = n.Machine().Usage()
	return s
}
