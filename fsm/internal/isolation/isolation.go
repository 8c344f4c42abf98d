// Package isolation holds the state and the rules of a worker that isolates suspects: tasks that may
// have crashed workers. docs/internals/scheduling.md gives an overview.
//
// A trial runs a group of suspects on a worker, its host, that starts nothing else meanwhile. If
// the host crashes, the group is divided, until the culprit is alone. If the host survives, the
// suspects are cleared.
//
// Most suspects are innocent, because an eviction looks like a crash, and each eviction makes the
// groups smaller. Testing all of them could take days. So a host that has survived two rounds and
// some time opens: it takes any number of suspects, and other tasks beside them. A culprit is still
// found, because every crash replaces the host, and the rounds of the new one clear more suspects.
//
// A round can take hours, and after an eviction every worker is a host. So a host admits ordinary
// tasks after a few seconds, while its trials continue. A crash there still divides the group, but
// convicts nobody: the last suspect repeats its trial on a host that stays closed.
package isolation

import "github.com/fanfold/fanfold/fsm/internal/record"

const (
	// A host opens after it has been reserved for closedRounds rounds and for closedMS. A round is a
	// trial, or the wait for the host's earlier tasks. Each takes at most the duration of a task.
	closedRounds = 2
	closedMS     = 40_000
	// admitMS is how long after its reservation a host admits ordinary tasks.
	admitMS = 10_000
)

// GroupSize returns how many suspects may share a trial of the given length, after n were lost
// together. They form as many groups as one host tests before it opens.
func GroupSize(n uint32, lengthMS int64) uint32 {
	groups := uint32(max(closedRounds, closedMS/lengthMS))
	return (n + groups - 1) / groups
}

// Suspect is what a task asks of its trial.
type Suspect struct {
	LengthMS int64  // how long it has to run without a crash
	Size     uint32 // the most suspects in the trial, at least 1
	Repeat   bool   // its last worker crashed while it was alone on trial
}

// Host is the stored state of a session that runs trials. The zero value is an ordinary session.
type Host struct {
	Reserved bool
	SinceMS  int64        // nothing has been granted to it since this time, while it is closed
	First    record.Fence // the fencing token of the first suspect on trial; zero: no trial is running
	UntilMS  int64        // the end of the trial
	Admits   bool         // it takes ordinary tasks beside its trials; from meta.VersionWorkerLoss on

	group
}

// group is the part of a Host that exists from meta.VersionGroupTrials on.
type group struct {
	last     record.Fence // the fencing token of the last suspect on trial
	size     uint32       // the most suspects that the trial may have
	taken    uint32       // the suspects that it has had
	mixed    bool         // the trial runs on an open host, so other tasks may start beside it
	repeat   bool         // Suspect.Repeat of the first suspect
	rounds   uint32       // the rounds that have started since the reservation
	openAtMS int64        // the host does not open before this time
	open     bool
}

// Closed reports whether the host takes no ordinary tasks.
func (h *Host) Closed() bool { return h.Reserved && !h.open && !h.Admits }

// AdmitAtMS returns the time from which a closed host should admit ordinary tasks.
func (h *Host) AdmitAtMS() int64 { return h.openAtMS - closedMS + admitMS }

// Open reports whether the host is reserved, but has stopped separating suspects.
func (h *Host) Open() bool { return h.open }

// OpenAtMS returns the time before which a reserved host does not open.
func (h *Host) OpenAtMS() int64 { return h.openAtMS }

// Running reports whether a trial is running.
func (h *Host) Running() bool { return h.First != record.Fence{} }

// Isolating reports whether a trial is running that is limited to one group of suspects.
func (h *Host) Isolating() bool { return h.Running() && !h.mixed }

// Repeats reports whether the suspect on trial was also alone on trial at its last crash.
func (h *Host) Repeats() bool { return h.repeat }

// Last returns the fencing token of the last suspect on trial.
func (h *Host) Last() record.Fence {
	if h.last == (record.Fence{}) {
		return h.First
	}
	return h.last
}

// OnTrial reports whether the attempt with a fencing token belongs to the running trial.
func (h *Host) OnTrial(f record.Fence) bool {
	return h.Running() && h.First.Compare(f) <= 0 && f.Compare(h.Last()) <= 0
}

// Reserve makes a busy session wait for its tasks, which is its first round. A mixed trial that is
// still running stays, as evidence for a crash.
func (h *Host) Reserve(now int64) {
	h.Reserved, h.SinceMS, h.rounds, h.openAtMS = true, now, 1, now+closedMS
}

// OpenNow opens a reserved host without waiting for its rounds.
func (h *Host) OpenNow(now int64) {
	h.open, h.mixed, h.rounds, h.openAtMS = true, h.Running(), max(h.rounds, closedRounds), min(h.openAtMS, now)
}

// Release returns a host to ordinary work, unless it is isolating suspects. It reports whether
// anything has changed.
func (h *Host) Release() bool {
	switch {
	case !h.Running():
		*h = Host{}
	case h.mixed && h.Reserved:
		h.Reserved, h.open, h.Admits = false, false, false
	default:
		return false
	}
	return true
}

// Accepts reports whether a session with a free slot may take a suspect now. A new trial needs a
// session that is empty, or that has started nothing for the length of the trial: any of its other
// tasks that crashes as quickly would already have done so. A host that admits ordinary tasks is
// never quiet, and does not wait for that.
func (h *Host) Accepts(s Suspect, now int64, empty bool) bool {
	switch {
	case h.open:
		return true
	case h.Isolating():
		return h.taken < min(h.size, s.Size)
	}
	return empty || h.Admits || (h.Reserved && now >= h.SinceMS+s.LengthMS)
}

// Take adds a suspect that gets the fencing token f to the running trial, or starts one with it.
// Precondition: Accepts.
func (h *Host) Take(s Suspect, now int64, f record.Fence) {
	if !h.Reserved {
		*h = Host{Reserved: true, openAtMS: now + closedMS}
	}
	if !h.Isolating() && !(h.open && h.Running()) {
		h.open = h.rounds >= closedRounds && now >= h.openAtMS
		h.First, h.UntilMS, h.size, h.taken, h.mixed, h.repeat = f, 0, s.Size, 0, h.open, s.Repeat
		h.rounds++
	}
	h.last, h.size, h.taken = f, min(h.size, s.Size), h.taken+1
	h.SinceMS, h.UntilMS = now, max(h.UntilMS, now+s.LengthMS)
}

// EndTrial clears the suspects of the running trial.
func (h *Host) EndTrial() {
	h.First, h.UntilMS = record.Fence{}, 0
	h.group = group{rounds: h.rounds, openAtMS: h.openAtMS, open: h.open}
}

// HasGroup reports whether the host has state that EncodeGroup must store.
func (h *Host) HasGroup() bool { return h.group != group{} }

// EncodeGroup appends the unexported fields to a session's record.
func (h *Host) EncodeGroup(e *record.Encoder) {
	e.Fence(h.last)
	e.Uint(uint64(h.size))
	e.Uint(uint64(h.taken))
	e.Bool(h.mixed)
	e.Bool(h.repeat)
	e.Uint(uint64(h.rounds))
	e.Int(h.openAtMS)
	e.Bool(h.open)
}

// DecodeGroup is the inverse of EncodeGroup.
func (h *Host) DecodeGroup(d *record.Decoder) {
	h.group = group{last: d.Fence(), size: d.U32(), taken: d.U32(), mixed: d.Bool(), repeat: d.Bool(),
		rounds: d.U32(), openAtMS: d.Int(), open: d.Bool()}
}
