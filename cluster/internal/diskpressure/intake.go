package diskpressure

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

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
	// The disk pause starts (pause.go), and uploads of results wait.
	pauseLevel diskLevel = 2
	// Only small results are accepted, because workers may hold thousands of prefetched tasks. The
	// rest is for flushes and for deleting jobs.
	lastLevel diskLevel = 1
)

// ReclaimTime is how long a node may take to return the space of deleted jobs. Each node does so at
// its own pace, and the slowest must not be overrun when the others have room again. So for this
// long after a majority was below its reserve, the lower levels apply to every voter.
const ReclaimTime = 2 * time.Minute

// intakeLimits says when each diskLevel is reached.
type intakeLimits struct {
	at    [intakeLevel + 1]*intakeLimit // nil if no voter responds
	lowAt time.Time                     // when a majority was last below its reserve
}

func (m *Monitor) updateIntakeLimits(servers []raft.Server) {
	var limits intakeLimits
	if old := m.intakeLimits.Load(); old != nil {
		limits.lowAt = old.lowAt
	}
	limits.at[intakeLevel] = m.intakeLimitOf(servers, intakeLevel, false)
	if l := limits.at[intakeLevel]; l != nil && l.written <= m.host.Written() {
		limits.lowAt = time.Now()
	}
	for level := lastLevel; level < intakeLevel; level++ {
		limits.at[level] = m.intakeLimitOf(servers, level, time.Since(limits.lowAt) < ReclaimTime)
	}
	m.intakeLimits.Store(&limits)
}

// intakeRetryMS is the retry delay suggested to clients. It is long because freeing space takes an
// operator.
const intakeRetryMS = 2000

// Check measures this node's disk, and decides how much room a majority has. The node calls it once
// a second, as it polls its peers.
func (m *Monitor) Check() {
	if m.host.Stalled() {
		return // querying a stalled disk would hang too
	}
	m.measureDisk()
	var refusal *fsm.Refusal
	if servers, running := m.host.Servers(); running {
		refusal = m.intakeRefusal(servers)
		m.updateIntakeLimits(servers)
		refusal = cmp.Or(refusal, m.refusalWhilePaused())
		m.noteDiskChanged()
	}
	if before := m.intake.Swap(refusal); (before == nil) != (refusal == nil) {
		if refusal != nil {
			m.cfg.Logger.Warn(refusal.Message)
		} else {
			m.cfg.Logger.Info("a majority of the nodes have disk space again; accepting new jobs")
		}
	}
}

// intakeRefusal returns the reason to reject new jobs, or nil. Unreachable voters do not count as
// having room, because the quorum depends on the others.
func (m *Monitor) intakeRefusal(servers []raft.Server) *fsm.Refusal {
	var full []string
	voters, withRoom := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		low, fresh := m.Low(), true
		if id := string(s.ID); id != m.cfg.NodeID {
			var peer Report
			peer, fresh = m.host.PeerDisk(id)
			low = peer.Low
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

// RejectNewJobs returns the reason to reject a submission and counts it, or returns nil.
func (m *Monitor) RejectNewJobs() *fsm.Refusal {
	r := cmp.Or(m.intake.Load(), m.refusalAt(intakeLevel), m.refusalWhilePaused())
	if r != nil {
		m.rejected.Add(1)
	}
	return r
}

// Nodes measure their disks and poll each other once a second, but a small disk can fill faster. So
// the leader also counts the bytes that it writes, and acts as soon as they could have used up the
// headroom that was last reported.

// refusalAt returns a rejection if a majority may have less free space than level once the queued
// commands are written, or nil.
func (m *Monitor) refusalAt(level diskLevel) *fsm.Refusal {
	limits := m.intakeLimits.Load()
	if limits == nil || limits.at[level] == nil {
		return nil
	}
	written := m.host.Written()
	if e, leads := m.host.Leading(); leads {
		written += 2 * uint64(e.QueuedBytes()) // once in the log and once in the state
	}
	if written < limits.at[level].written {
		return nil
	}
	return limits.at[level].refusal
}

// fullAt is the count of written bytes from which the disk may have less free space than level.
func (d *Sample) fullAt(level diskLevel) uint64 {
	if d == nil {
		return math.MaxUint64
	}
	needed := d.Reserve * uint64(level) / uint64(intakeLevel)
	if d.Free <= needed {
		return 0
	}
	return d.Written + d.Free - needed
}

// intakeLimit is the count of written bytes from which a diskLevel counts as reached.
type intakeLimit struct {
	written uint64
	refusal *fsm.Refusal
}

// intakeLimitOf finds the point at which fewer than a majority of the voters are sure to have room.
// With every set, it is the point at which any responding voter may have none.
func (m *Monitor) intakeLimitOf(servers []raft.Server, level diskLevel, every bool) *intakeLimit {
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
		if id := string(s.ID); id == m.cfg.NodeID {
			responding = append(responding, voter{id, m.disk.Load().fullAt(level)})
		} else if peer, fresh := m.host.PeerDisk(id); fresh {
			responding = append(responding, voter{id, peer.Sample.fullAt(level)})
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
