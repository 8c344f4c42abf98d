package stepfault

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Kills and drains are aimed at the middle of a step, so the leader follows the steps that run, and
// measures how long they take.

const (
	// A step's duration comes from its latest runs. One run is enough if it was as long as longSample,
	// since a cold start then matters little.
	minSamples = 7
	maxSamples = 15
	longSample = 500 * time.Millisecond
)

// start is a place at which a worker starts a step: a task, and its latest journal entry.
type start struct{ task, entry string }

// target is the step that follows a start.
type target struct {
	step     string
	samples  []time.Duration
	armed    bool     // an attempt is waiting for its kill
	phase    int      // of the next kill
	obstacle Obstacle // the latest that was recorded
	unsafe   int      // kills that a fragile task has prevented

	killsAfter int // a success
	lastDrain  time.Time
}

// duration returns how long the step takes, or 0 if that is not known yet.
func (t *target) duration() time.Duration {
	if len(t.samples) == 0 || (len(t.samples) < minSamples && slices.Min(t.samples) < longSample) {
		return 0
	}
	return t.estimate()
}

// estimate is duration from any number of samples. Precondition: there is one.
func (t *target) estimate() time.Duration {
	// A busy machine only adds to the measure, and a kill after the last effect would show nothing.
	// So take the shortest run, apart from those that are so short that they have skipped the work.
	sorted := slices.Sorted(slices.Values(t.samples))
	i, _ := slices.BinarySearch(sorted, sorted[(len(sorted)-1)/2]/2)
	return sorted[i]
}

// running is a step that a worker has been told to start.
type running struct {
	*target
	task     string
	ref      fsm.TaskRef
	function bool
	session  uint64
	sequence uint64
	since    time.Time
	// If it is in Injector.doomed, its kill is due between these times after since. If it is in
	// Injector.toDrain, its drain is due at the first.
	delay, latest time.Duration
	killed        *KillRequest // nil unless its worker was killed for it
}

// started notes that the outbox tells its worker to start a step.
func (b outbox) started(fence fsm.Fence, task fsm.TaskRef, at start, sequence uint64) {
	step := b.stepOf(b.machine, task)
	b.mu.Lock()
	defer b.mu.Unlock()
	// After another fault, the step may find its work done. Killing it then would show nothing.
	repeats := b.disturbed[task]
	delete(b.disturbed, task)
	delete(b.drained, task)
	if step == nil || spares(step) || repeats {
		return
	}
	if b.targets[at] == nil {
		remember(b.targets, at, new(target))
	}
	r := &running{
		target: b.targets[at], task: at.task, ref: task, function: step.Function(),
		session: b.stream.Session(), sequence: sequence, since: time.Now(),
	}
	remember(b.running, fence, r)
	b.starting[r] = true
	neededForKill := b.killComesFirst(r.target) && !r.armed
	if neededForKill || !b.armDrain(fence, r) {
		b.armKill(fence, r)
	}
}

// startClocks is called when the outbox is about to be sent. The faults of other tasks in it may
// have delayed it by several commits.
func (b outbox) startClocks() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for r := range b.starting {
		r.since = time.Now()
	}
}

// reported notes that an attempt's step has ended. Precondition: mu is held.
func (in *Injector) reported(fence fsm.Fence, c *fsmpb.Command) {
	r := in.running[fence]
	if r == nil {
		return
	}
	delete(in.running, fence)
	delete(in.toDrain, fence)
	in.disarm(fence)
	if r.killed != nil {
		in.missed(r)
		return
	}
	succeeded := c.GetCompleteTask() != nil && !r.function
	for _, record := range c.GetWriteJournal().GetRecords() {
		if record.Kind == kindStep && record.Error == nil && !succeeded {
			r.step = record.Name
			succeeded = true
		}
	}
	if succeeded {
		r.samples = append(r.samples[max(0, len(r.samples)-maxSamples+1):], time.Since(r.since))
		in.noteSuccess(fence, r)
	}
}

var kindStep = uint32(fsm.ParseJournalEntryKind("step"))

// nextInStep returns the time until the worker's next kill or drain. Precondition: mu is held.
func (b outbox) nextInStep() (wait time.Duration, pending bool) {
	wait = maxKillDelay
	for _, chosen := range []map[fsm.Fence]*running{b.doomed, b.toDrain} {
		for _, r := range chosen {
			if r.session == b.stream.Session() {
				wait = min(wait, time.Until(r.since.Add(r.delay)))
				pending = true
			}
		}
	}
	return wait, pending
}
