package bulk

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Each selected job accounts for itself and for its descendants, down to the next selected one. A
// canceled child also accounts for the rest of its family, unless another member has done so.
//
// The selected jobs and their top-level parents are always counted. Reading all descendants costs
// far more than the scan, so after maxExactReads a preview examines samples of them.

const (
	maxExactReads = 20_000
	// maxFamilyReads ends the walk from one job, because samples multiply with each level.
	maxFamilyReads = 2 * maxExactReads
	// minSiblings is the smallest sample of a step's children.
	minSiblings = 32
	// sampleEvery is for how many jobs of a workflow the descendants of one stand.
	sampleEvery = 64
	// maxCarried is how many counted families one page passes to the next.
	maxCarried = 2048
	idBytes    = len(fsm.JobID{})
)

// effects finds the consequences of an action, for one page of a preview.
type effects struct {
	*Selection
	res    *apiv1.BulkEffects
	counts map[effectKey]*apiv1.BulkCount
	reject func(why string)

	reads     uint64                // of relatives, in all pages
	readLimit uint64                // of the current walk
	samples   map[effectKey]*sample // by the job at which a walk starts; without a kind
	sampling  *sample               // of the current walk, or nil
	counted   map[fsm.JobID]bool    // parents whose failure is accounted for
	families  []byte                // the IDs of the highest of them, for the next page
	passesKey bool                  // the current job has that effect
}

type effectKey struct {
	kind, workflow string
	ifParentFails  bool
}

// share says how the jobs of a walk count.
type share struct {
	weight        uint64 // how many jobs each stands for
	ifParentFails bool
}

// sample is what one walk has added to the counts.
type sample struct {
	added map[*apiv1.BulkCount]uint64
	uses  int
}

// newEffects continues from the field counted of the previous page, which finish has written.
func newEffects(s *Selection, carried []byte) (*effects, error) {
	e := &effects{
		Selection: s, res: new(apiv1.BulkEffects), counts: map[effectKey]*apiv1.BulkCount{},
		samples: map[effectKey]*sample{}, counted: map[fsm.JobID]bool{},
	}
	if len(carried) == 0 {
		return e, nil
	}
	if len(carried)%idBytes != 4 || len(carried) > 4+maxCarried*idBytes {
		return nil, invalid("invalid counted: use the value from the previous response")
	}
	e.reads = uint64(binary.BigEndian.Uint32(carried))
	e.families = slices.Clone(carried[4:])
	for id := range slices.Chunk(e.families, idBytes) {
		e.counted[fsm.JobID(id)] = true
	}
	e.res.Estimate = len(e.counted) == maxCarried // a forgotten family may be counted again
	return e, nil
}

// finish passes on the number of reads so far, followed by the latest families.
func (e *effects) finish() *apiv1.BulkEffects {
	latest := e.families[max(0, len(e.families)-maxCarried*idBytes):]
	e.res.Counted = append(binary.BigEndian.AppendUint32(nil, uint32(min(e.reads, math.MaxInt32))), latest...)
	return e.res
}

func (e *effects) note(kind string, c fsm.Candidate, s share) {
	key := effectKey{kind: kind, workflow: c.Workflow(), ifParentFails: s.ifParentFails}
	count := e.counts[key]
	if count == nil {
		count = &apiv1.BulkCount{Workflow: key.workflow, Example: c.ID.String()}
		e.counts[key] = count
		e.res.Effects = append(e.res.Effects,
			&apiv1.BulkEffect{Kind: kind, IfParentFails: s.ifParentFails, Count: count})
	}
	count.Jobs += s.weight
	if e.sampling != nil {
		e.sampling.added[count] += s.weight
	}
}

// add accounts for a selected job, and reports whether its family would release an awaited key.
func (e *effects) add(c fsm.Candidate) (passesKey bool) {
	e.passesKey = false
	one := share{weight: 1}
	switch e.Action {
	case fsmpb.Bulk_REWIND, fsmpb.Bulk_START: // the first has its own warnings, the second no relatives yet
		return false
	case fsmpb.Bulk_CANCEL:
		e.noteEnd(c, one)
		e.failAbove(c)
	case fsmpb.Bulk_DELETE:
		e.noteDeletion(c, one)
	}
	if c.MayHaveChildren() {
		e.addBelow(c, one)
	}
	if e.passesKey && e.named != nil {
		e.res.KeyHolders = append(e.res.KeyHolders, c.ID.String())
	}
	return e.passesKey
}

// addBelow accounts for the descendants of c, or assumes that they are like those of a similar job.
func (e *effects) addBelow(c fsm.Candidate, s share) {
	key := effectKey{workflow: c.Workflow(), ifParentFails: s.ifParentFails}
	if similar := e.samples[key]; similar != nil && similar.uses < sampleEvery {
		similar.uses++
		for count, jobs := range similar.added {
			count.Jobs += jobs
		}
		e.res.Estimate = true
		return
	}
	if e.reads >= maxExactReads {
		e.sampling = &sample{added: map[*apiv1.BulkCount]uint64{}, uses: 1}
		e.samples[key] = e.sampling
	}
	e.readLimit = e.reads + maxFamilyReads
	switch e.Action {
	case fsmpb.Bulk_CANCEL:
		e.cancelBelow(c, s)
	case fsmpb.Bulk_RETRY:
		e.retryBelow(c, s)
	default:
		e.applyBelow(c, s, e.descendants)
	}
	e.sampling = nil
}

// eachChild calls f for the children of c, or for a sample of each step's.
func (e *effects) eachChild(c fsm.Candidate, s share, f func(child fsm.Candidate, s share, detached bool)) {
	e.reads++
	c.Children(func(ids []fsm.JobID, detached bool) {
		for len(ids) > 0 && e.reads < e.readLimit {
			size := max(minSiblings, maxExactReads-int(e.reads))
			stride := (len(ids) + size - 1) / size
			e.res.Estimate = e.res.Estimate || stride > 1
			e.reads++
			if child, ok := c.Child(ids[len(ids)-1]); ok { // the last ones are those that run
				f(child, share{weight: s.weight * uint64(stride), ifParentFails: s.ifParentFails}, detached)
			}
			ids = ids[:len(ids)-stride]
		}
		e.res.Estimate = e.res.Estimate || len(ids) > 0
	})
}

// noteEnd accounts for a job that is canceled, fails, or is compensated by its parent.
func (e *effects) noteEnd(c fsm.Candidate, s share) {
	if c.Compensates() {
		e.note(statusview.Abandoned, c, s)
	}
	if c.HasEffects() {
		e.note(statusview.Compensated, c, s)
	}
	if c.WouldKeepEffect() {
		e.note(statusview.EffectKept, c, s)
	}
	if c.HoldsAwaitedKey() {
		e.note(statusview.KeyPassed, c, s)
		e.passesKey = true
	}
}

// cancelBelow accounts for the descendants of a job that ends. If that depends on a parent's
// failure, it leaves out the selected ones, and reports whether it has met any.
func (e *effects) cancelBelow(c fsm.Candidate, s share) (losesChild bool) {
	e.eachChild(c, s, func(child fsm.Candidate, s share, detached bool) {
		unfinished := !child.State().Ended()
		switch {
		case (s.ifParentFails || detached) && e.selects(child):
			losesChild = true
		case detached && unfinished && !s.ifParentFails:
			e.note(statusview.JobNotReached, child, s)
		case detached:
		case endsWithParent(child):
			e.noteEnd(child, s)
			if child.MayHaveChildren() && e.cancelBelow(child, s) && s.ifParentFails {
				losesChild = true
				e.note(statusview.ParentFails, child, share{weight: s.weight})
			} else if unfinished {
				e.note(statusview.JobReached, child, s)
			}
		}
	})
	return losesChild
}

// failAbove accounts for the ancestors of a canceled job, and for what their failure would end.
// Whether a parent tolerates the loss can depend on its code, so each may fail.
func (e *effects) failAbove(c fsm.Candidate) {
	if e.counted[c.ParentID()] {
		return
	}
	parent, _, waits := c.WaitingParent()
	for waits && !e.counted[parent.ID] {
		e.reads++
		e.counted[parent.ID] = true
		above, detached, more := parent.WaitingParent()
		if e.selects(parent) { // it is above a detached job, and has its own turn
			return
		}
		if detached || !more { // no walk from higher up comes here
			e.families = append(e.families, parent.ID[:]...)
			s := share{weight: 1, ifParentFails: true}
			e.note(statusview.ParentFails, parent, share{weight: 1})
			e.noteEnd(parent, s)
			e.addBelow(parent, s)
		}
		parent = above
		waits = more
	}
}

// retryBelow accounts for the descendants that a retry may run again.
func (e *effects) retryBelow(c fsm.Candidate, s share) {
	e.eachChild(c, s, func(child fsm.Candidate, s share, detached bool) {
		lacksResult := child.State() != fsm.JobSuccess || child.Compensated()
		hasOwnTurn := detached && e.selects(child)
		if child.State().Ended() && lacksResult && !hasOwnTurn && !hasStuckCompensation(child) {
			e.note(statusview.JobReached, child, s)
			e.retryBelow(child, s)
		}
	})
}

// applyBelow accounts for the descendants under an action that includes them only on request.
func (e *effects) applyBelow(c fsm.Candidate, s share, included bool) {
	deletes := e.Action == fsmpb.Bulk_DELETE
	e.eachChild(c, s, func(child fsm.Candidate, s share, detached bool) {
		reached := included && !detached
		switch {
		case !reached && e.selects(child):
			return
		case reached && e.staysAtBreakpoint(child, s):
		case reached && e.applies(child):
			e.note(statusview.JobReached, child, s)
			if deletes {
				e.noteDeletion(child, s)
			}
		case deletes || e.applies(child):
			e.note(statusview.JobNotReached, child, s)
		}
		if child.MayHaveChildren() {
			e.applyBelow(child, s, reached)
		}
	})
}

// staysAtBreakpoint accounts for a job that a bulk resume meets at a breakpoint, and reports whether
// the entry will reject it.
func (e *effects) staysAtBreakpoint(c fsm.Candidate, s share) bool {
	if e.Action != fsmpb.Bulk_RESUME || e.named != nil {
		return false
	}
	switch why := c.AtBreakpoint(); {
	case why == "":
	case e.force:
		e.note(statusview.Breakpoint, c, s)
	default:
		e.reject(why)
		return true
	}
	return false
}

// noteDeletion accounts for a job that is deleted.
func (e *effects) noteDeletion(c fsm.Candidate, s share) {
	if by, ok := c.CompensationJob(); ok && !e.selects(by) { // it has copies of the inputs
		e.note(statusview.JobNotReached, by, s)
	}
	if abandonment(c) != "" {
		e.note(statusview.Abandoned, c, s)
	}
}
