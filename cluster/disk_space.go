package cluster

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
)

// A node that cannot write its log stops. If the disks of a majority filled up, the cluster could
// neither record results nor purge jobs to free space. So it stops writing in stages while there is
// still room for both. Every rejection is retryable rather than final, because a repeated
// submission may already be in the log.

// diskLevel is an amount of free space, in quarters of a disk's reserve.
type diskLevel uint64

// What happens when a majority of the voters do not have that much free.
const (
	// Submissions and signals are rejected. Dispatch goes on, because a backlog of inputs is freed
	// only by running its jobs.
	intakeLevel diskLevel = 4
	// The disk pause goes on, once it has started.
	resumeLevel diskLevel = 3
	// The disk pause starts (disk_pause.go), and uploads of results wait.
	pauseLevel diskLevel = 2
	// Only small results are accepted, because workers may hold thousands of prefetched tasks. The
	// rest is for flushes and for deleting jobs.
	lastLevel diskLevel = 1
)

// reclaimTime is how long a node may take to return the space of deleted jobs. Each node does so at
// its own pace, and the slowest must not be overrun when the others have room again. So for this
// long after a majority was below its reserve, the lower levels apply to every voter.
const reclaimTime = 2 * time.Minute

// intakeLimits says when each diskLevel is reached.
type intakeLimits struct {
	at    [intakeLevel + 1]*intakeLimit // nil if no voter responds
	lowAt time.Time                     // when a majority was last below its reserve
}

func (n *Node) updateIntakeLimits(servers []raft.Server) {
	var limits intakeLimits
	if old := n.intakeLimits.Load(); old != nil {
		limits.lowAt = old.lowAt
	}
	limits.at[intakeLevel] = n.intakeLimitOf(servers, intakeLevel, false)
	if l := limits.at[intakeLevel]; l != nil && l.written <= n.written() {
		limits.lowAt = time.Now()
	}
	for level := lastLevel; level < intakeLevel; level++ {
		limits.at[level] = n.intakeLimitOf(servers, level, time.Since(limits.lowAt) < reclaimTime)
	}
	n.intakeLimits.Store(&limits)
}

// intakeRetryMS is the retry delay suggested to clients. It is long because freeing space takes an
// operator.
const intakeRetryMS = 2000

// checkIntake measures this node's disk, and decides how much room a majority has. It runs once a
// second.
func (n *Node) checkIntake() {
	if n.watch.Stalled() != "" {
		return // querying a stalled disk would hang too
	}
	n.measureDisk()
	var refusal *fsm.Refusal
	if i := n.instance.Load(); i != nil {
		servers, _ := i.members()
		refusal = n.intakeRefusal(servers)
		n.updateIntakeLimits(servers)
		refusal = cmp.Or(refusal, n.refusalWhilePaused())
		n.noteDiskChanged()
	}
	if before := n.intake.Swap(refusal); (before == nil) != (refusal == nil) {
		if refusal != nil {
			n.logger.Warn(refusal.Message)
		} else {
			n.logger.Info("a majority of the nodes have disk space again; accepting new jobs")
		}
	}
}

func (n *Node) measureDisk() {
	var sample *diskSample
	written := n.written()
	if disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir); err == nil {
		sample = &diskSample{free: disk.AvailBytes, reserve: reserveOf(disk), written: written}
	}
	n.disk.Store(sample)
	n.diskLow.Store(sample != nil && sample.free < sample.reserve)
}

// intakeRefusal returns the reason to reject new jobs, or nil. Unreachable voters do not count as
// having room, because the quorum depends on the others.
func (n *Node) intakeRefusal(servers []raft.Server) *fsm.Refusal {
	var full []string
	voters, withRoom := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		low, fresh := n.diskLow.Load(), true
		if id := string(s.ID); id != n.cfg.NodeID {
			var peer peerStatus
			peer, fresh = n.peers.get(id)
			low = peer.diskLow
		}
		switch {
		case fresh && low:
			full = append(full, string(s.ID))
		case fresh:
			withRoom++
		}
	}
	if len(full) == 0 || withRoom > voters/2 {
		return nil
	}
	return lowOnSpace(intakeLevel, full)
}

func lowOnSpace(level diskLevel, full []string) *fsm.Refusal {
	what := "new jobs are rejected"
	if level < intakeLevel {
		what += " and large results must wait"
	}
	return &fsm.Refusal{Code: fsm.CodeOverloaded, Subcode: subcode.DiskFull, RetryAfterMS: intakeRetryMS,
		Message: what + " because too many nodes are low on disk space (" + strings.Join(full, ", ") +
			"): make room on their disks, or delete finished jobs; `fanfold namespace storage NAME` shows what " +
			"holds the space, such as stuck compensations, which retention keeps"}
}

// rejectNewJobs returns the reason to reject a submission and counts it, or returns nil.
func (n *Node) rejectNewJobs() *fsm.Refusal {
	r := cmp.Or(n.intake.Load(), n.refusalAt(intakeLevel), n.refusalWhilePaused())
	if r != nil {
		n.rejected.Add(1)
	}
	return r
}

// Nodes measure their disks and poll each other once a second, but a small disk can fill faster. So
// the leader also counts the bytes that it writes, and acts as soon as they could have used up the
// headroom that was last reported.

// refusalAt returns a rejection if a majority may have less free space than level once the queued
// commands are written, or nil.
func (n *Node) refusalAt(level diskLevel) *fsm.Refusal {
	limits := n.intakeLimits.Load()
	if limits == nil || limits.at[level] == nil {
		return nil
	}
	written := n.written()
	if e, leads := n.Leading(); leads {
		written += 2 * uint64(e.QueuedBytes()) // once in the log and once in the state
	}
	if written < limits.at[level].written {
		return nil
	}
	return limits.at[level].refusal
}

// reserveOf is the free space below which a node has no room for new jobs. It is for the log, the
// memtables, compactions and the results of running jobs, so a small disk needs a larger share.
func reserveOf(disk vfs.DiskUsage) uint64 {
	return max(min(1<<30, disk.TotalBytes/10), min(512<<20, disk.TotalBytes/4))
}

// diskSample is one measurement of a node's disk.
type diskSample struct {
	free, reserve uint64
	written       uint64 // Node.written at that time
}

// fullAt is the count of written bytes from which the disk may have less free space than level.
func (d *diskSample) fullAt(level diskLevel) uint64 {
	if d == nil {
		return math.MaxUint64
	}
	needed := d.reserve * uint64(level) / uint64(intakeLevel)
	if d.free <= needed {
		return 0
	}
	return d.written + d.free - needed
}

// written counts the bytes that this node has added to its log and to its state. The log alone
// would not do: it is compressed, and a small entry may create many jobs.
func (n *Node) written() uint64 {
	if n.instance.Load() == nil { // the counter is created with the first instance
		return 0
	}
	return n.logs.Size.Appended() + n.replica.Machine().CommittedBytes()
}

// intakeLimit is the count of written bytes from which a diskLevel counts as reached.
type intakeLimit struct {
	written uint64
	refusal *fsm.Refusal
}

// intakeLimitOf finds the point at which fewer than a majority of the voters are sure to have room.
// With every set, it is the point at which any responding voter may have none.
func (n *Node) intakeLimitOf(servers []raft.Server, level diskLevel, every bool) *intakeLimit {
	type voter struct {
		id     string
		fullAt uint64
	}
	var responding []voter
	voters := 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if id := string(s.ID); id == n.cfg.NodeID {
			responding = append(responding, voter{id, n.disk.Load().fullAt(level)})
		} else if peer, fresh := n.peers.get(id); fresh {
			responding = append(responding, voter{id, peer.disk.fullAt(level)})
		}
	}
	if len(responding) == 0 {
		return nil
	}
	slices.SortStableFunc(responding, func(a, b voter) int { return cmp.Compare(b.fullAt, a.fullAt) })
	losing := responding[min(voters/2, len(responding)-1):]
	if every {
		losing = responding[len(responding)-1:]
	}
	var ids []string
	for _, v := range losing {
		ids = append(ids, v.id)
	}
	slices.Sort(ids)
	return &intakeLimit{written: losing[0].fullAt, refusal: lowOnSpace(level, ids)}
}

// diskStatus reports the last measurement, less what may have been written since.
func (n *Node) diskStatus() api.DiskStatus {
	s := api.DiskStatus{Rejected: n.rejected.Load(), PausedMS: n.replica.Machine().DiskPausedMS()}
	s.StateBytes, s.KeptBytes = n.replica.Machine().Usage()
	if r := n.intake.Load(); r != nil {
		s.Rejecting = r.Message
	}
	if d := n.disk.Load(); d != nil {
		since := max(n.written(), d.written) - d.written
		s.FreeBytes, s.ReservedBytes = d.free-min(since, d.free), d.reserve
	}
	return s
}

// DiskFree returns the free bytes on the data directory's disk, if known.
func (n *Node) DiskFree() (free uint64, known bool) {
	if n.watch.Stalled() != "" {
		return 0, false // querying a stalled disk would hang too
	}
	disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir)
	return disk.AvailBytes, err == nil
}

const (
	reclaimInterval = 5 * time.Second
	// reclaimWarnInterval limits the warnings of a node that stays too full to compact.
	reclaimWarnInterval = time.Minute
)

// reclaimSpace returns the disk space of deleted jobs, until ctx is done. Each node does so by
// itself.
func (n *Node) reclaimSpace(ctx context.Context) error {
	if n.cfg.Calm != nil { // a test may sleep for years of virtual time
		return nil
	}
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	var warned time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		free, urgent := uint64(math.MaxUint64), false
		if d := n.disk.Load(); d != nil {
			// Become urgent at twice the reserve, before submissions are rejected.
			free, urgent = d.free, d.free < 2*d.reserve
		}
		err := n.replica.Machine().Reclaim(ctx, free, urgent)
		if err != nil && ctx.Err() == nil && !errors.Is(err, pebble.ErrClosed) && time.Since(warned) > reclaimWarnInterval {
			warned = time.Now()
			n.logger.Warn("cannot reclaim all disk space of deleted jobs; will retry", "error", err.Error())
		}
	}
}
