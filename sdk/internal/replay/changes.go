package replay

import (
	"fmt"
	"runtime"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// change is what a run knows about one change of the code, which the function tests with Changed.
//
// Code that moves a step calls Changed twice, at the step's old and new position, and both calls
// must give the same answer. But a loop that never ends must get the new code at some point. So in
// a strict function, a change that has been false turns true only where an iteration begins: at the
// first of the call sites that have answered false.
type change struct {
	applies bool
	denied  []callStack // the distinct call sites that have answered false
	refused callStack   // the latest of those that did so beyond the journal's end
	warned  bool
}

// maxCallSites limits change.denied, which recursion would fill.
const maxCallSites = 64

func (x *Execution) change(name string) *change {
	if x.changes == nil {
		x.changes = map[string]*change{}
	}
	if x.changes[name] == nil {
		x.changes[name] = new(change)
	}
	return x.changes[name]
}

// Changed reports whether a change applies from here on, and notes that in the journal. The marker's
// occurrence says which call with that name was the first to which it applied.
func (x *Execution) Changed(name string) bool {
	x.enter("Changed")
	defer x.leave()
	c := x.change(name)
	id, found := x.findMarker(c, name)
	if found {
		if x.strict && len(c.denied) > 0 && !c.warned && !slices.ContainsFunc(c.denied, currentStack().equal) {
			x.warnOfChange(c, name, "was false in the first iterations of a loop, and is now true in a place "+
				"that those did not reach. If both must agree, call it once, before the loop")
		}
		return true
	}
	here := currentStack()
	if x.behind() || (x.strict && !c.mayBeginAt(here)) {
		if !x.behind() && c.refused.equal(here) {
			x.warnOfChange(c, name, "stays false in a loop, because it was false in an earlier place. If the loop is "+
				"independent of that place, give it a name of its own")
		} else if !x.behind() {
			c.refused = here
		}
		if len(c.denied) < maxCallSites && !slices.ContainsFunc(c.denied, here.equal) {
			c.denied = append(c.denied, here)
		}
		return false
	}
	x.append(id, &apiv1.JournalRecord{Kind: kindMarker})
	c.applies = true
	return true
}

// warnOfChange reports a use of Changed whose right answer depends on what its author has meant.
func (x *Execution) warnOfChange(c *change, name, text string) {
	if !c.warned {
		c.warned = true
		x.Warn(fmt.Sprintf("Changed(%q) %s", name, text))
	}
}

// Adopted replaces a call of Changed once the old branch has been deleted. It accepts the change's
// marker if the journal has one.
//
// A strict function that is not replaying also records a marker. Suppose that the deploy is rolled
// back: the previous code still calls Changed, and without a marker it would take the old branch
// for a job that has taken the new one. That marker is optional (see isOptional).
func (x *Execution) Adopted(name string) {
	x.enter("Adopted")
	defer x.leave()
	c := x.change(name)
	id, found := x.findMarker(c, name)
	if !found && x.strict && !x.behind() && !x.full() {
		x.append(id, &apiv1.JournalRecord{Kind: kindMarker, Added: true})
		c.applies = true
	}
}

// findMarker reports whether the run has reached the marker of a change. Otherwise it returns the
// identity of a marker at this point.
func (x *Execution) findMarker(c *change, name string) (id identity, found bool) {
	if c.applies {
		return id, true
	}
	id = x.next("changed " + name)
	e := x.byName[id]
	if e != nil && !isOptional(e.kind, e.added) {
		x.meet(e, kindMarker)
	}
	c.applies = e != nil
	return id, c.applies
}

// isOptional reports whether an entry is a marker that code may pass over, so that the call of Adopted
// can be removed at any time. No other marker is ever flagged as added.
func isOptional(kind string, added bool) bool { return kind == kindMarker && added }

func (c *change) mayBeginAt(here callStack) bool {
	if len(c.denied) == 0 {
		return true
	}
	// The first iteration may have skipped the first call site, so the order in the source decides.
	first := c.denied[0]
	for _, other := range c.denied[1:] {
		if other.precedes(first) {
			first = other
		}
	}
	return first.equal(here)
}

// callStack identifies a call site of Changed. It has the whole stack, because a helper may call
// Changed for several callers. It is valid only in this process, and is never stored.
type callStack []uintptr

// maxStackDepth is how many of the innermost frames a callStack has.
const maxStackDepth = 128

// currentStack returns the call site of its caller.
func currentStack() callStack {
	var frames [maxStackDepth]uintptr
	return slices.Clone(frames[:runtime.Callers(3, frames[:])])
}

func (s callStack) equal(other callStack) bool { return slices.Equal(s, other) }

// precedes reports whether s is on an earlier line of the Go function in which the two stacks part.
func (s callStack) precedes(other callStack) bool {
	ours, theirs := s.outermostFirst(), other.outermostFirst()
	for i := range min(len(ours), len(theirs)) {
		if ours[i].Function != theirs[i].Function {
			return false
		}
		if ours[i].Line != theirs[i].Line {
			return ours[i].Line < theirs[i].Line
		}
	}
	return false
}

func (s callStack) outermostFirst() (all []runtime.Frame) {
	frames := runtime.CallersFrames(s)
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		all = append(all, frame)
	}
	slices.Reverse(all)
	return all
}
