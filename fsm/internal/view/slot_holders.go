package view

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// SlotHolder is a running attempt that other work waits for. Of those that occupy the slots of a
// task's workers, or a concurrency limit, it is the newest: if even that is old, nothing is moving.
type SlotHolder struct {
	Subject
	Task, Worker string
	SinceMS      int64 // 0: there is none
	Supervised   bool  // a timeout will end it if it hangs
}

// slotHolders finds those attempts among the workers of a namespace. It reads each lease at most
// once.
type slotHolders struct {
	v        View
	sessions []*dispatch.Session // also those that drain or are away, which keep their leases
	leases   map[uint64][]heldLease
}

// heldLease is a session's newest lease of one queue, task and fairness key.
type heldLease struct {
	*dispatch.Lease
	task, partition string
}

func (h *slotHolders) leasesOf(s *dispatch.Session) []heldLease {
	all, known := h.leases[s.ID]
	if known {
		return all
	}
	positions := map[[3]uint64]int{}
	h.v.EachLease(s.ID, func(_ record.Fence, l *dispatch.Lease) { // oldest first
		lane := [3]uint64{uint64(l.Queue), uint64(l.Kind), l.Part}
		if i, seen := positions[lane]; seen {
			all[i].Lease = l
			return
		}
		positions[lane] = len(all)
		task := dispatch.DecodeKind(l.Kind, h.v.Disk.MustGet(record.KeyKind(l.Kind))).Name
		all = append(all, heldLease{Lease: l, task: task, partition: h.v.partName(l.Part)})
	})
	h.leases[s.ID] = all
	return all
}

// ofSlots returns the holder of the slots that some workers have for a queue.
func (h *slotHolders) ofSlots(workers []*dispatch.Session, queue uint32) SlotHolder {
	return h.newest(workers, func(s *dispatch.Session, l heldLease) bool { return s.Shared > 0 || l.Queue == queue })
}

// runSibling reports whether some workers run a sibling of t from its queue.
func (h *slotHolders) runSibling(workers []*dispatch.Session, queue uint32, t *WaitingTask) bool {
	isSibling := func(l heldLease) bool {
		return l.Queue == queue && slices.Contains(t.Siblings, l.task) && h.v.subject(l.Ref).Top == t.Top
	}
	return slices.ContainsFunc(workers, func(s *dispatch.Session) bool {
		return slices.ContainsFunc(h.leasesOf(s), isSibling)
	})
}

// ofLimit returns the holder of a limit that throttles a queue's tasks with a fairness key.
func (h *slotHolders) ofLimit(limit *fsmpb.Limit, queue uint32, partition string) SlotHolder {
	if limit.GetKind() != fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
		return SlotHolder{}
	}
	return h.newest(h.sessions, func(_ *dispatch.Session, l heldLease) bool {
		switch {
		case limit.GetPerPartition() && l.partition != partition:
			return false
		case limit.GetScope() == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE:
			return l.Queue == queue
		case limit.GetScope() == fsmpb.LimitScope_LIMIT_SCOPE_TASK:
			return l.task == limit.GetName()
		}
		return true
	})
}

func (h *slotHolders) newest(sessions []*dispatch.Session, counts func(*dispatch.Session, heldLease) bool) SlotHolder {
	var newest heldLease
	var worker string
	for _, s := range sessions {
		for _, l := range h.leasesOf(s) {
			if counts(s, l) && (newest.Lease == nil || l.GrantedMS > newest.GrantedMS) {
				newest = l
				worker = s.Worker
			}
		}
	}
	if newest.Lease == nil {
		return SlotHolder{}
	}
	return h.v.slotHolder(newest.Lease, worker)
}

func (v View) slotHolder(l *dispatch.Lease, worker string) SlotHolder {
	return SlotHolder{
		Subject: v.subject(l.Ref), Task: dispatch.DecodeKind(l.Kind, v.Disk.MustGet(record.KeyKind(l.Kind))).Name,
		Worker: worker, SinceMS: v.State.Shown(l.GrantedMS),
		Supervised: !l.Revoked && (l.LimitMS != 0 || l.HeartbeatMS != 0 || l.Finished),
	}
}
