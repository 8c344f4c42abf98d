package replay

// commitVersion is the cluster version that has JournalWrite.Commit.
const commitVersion = 12

// Commit makes final what the function has been given so far. It has no entry: a replay comes to the
// same list, and sends only what the cluster lacks.
func (x *Execution) Commit() {
	x.enter("Commit")
	defer x.leave()
	if len(x.ahead) > 0 {
		x.Fail(&MisuseError{"Commit comes between CompensateWithKey and its step: call it before both, or after"})
	}
	isSupported := x.dry != nil || x.host().ClusterVersion() >= commitVersion
	switch {
	case isSupported:
		x.markFinal()
	case !x.behind(): // also a lenient run is held, because failing it would compensate it
		const text = "Commit needs cluster version 12: run `fanfold cluster upgrade finish`"
		x.halt(Outcome{Err: &HeldError{x.cursor + 1, &MisuseError{text}}})
	}
	// Code that has yet to prove that it fits must not write. It may also have used the result of a
	// canceled call since.
	if x.behind() || x.dry != nil {
		return
	}
	x.flush() // first, so that nothing can compensate the rest while a canceled call takes its time
	var canceled []*Entry
	for _, e := range x.entries[x.finalBefore:x.cursor] {
		if e.isUnclaimedCall() && e.call.canceled {
			canceled = append(canceled, e)
		}
	}
	x.compensate(x.succeededAmong(canceled))
}

// markFinal adds the commit to the next write.
func (x *Execution) markFinal() {
	hasGap := false
	for _, e := range x.entries[x.finalBefore:x.cursor] {
		isOpen := e.kind == kindCall && !e.call.given()
		isPlainResult := e.kind != kindCompensation && e.Err == nil && !e.call.undoable && e.finished
		if !isOpen && !isPlainResult && !e.final && e.kind != kindTimer {
			e.final = true
			x.final = append(x.final, e.number)
		}
		if hasGap = hasGap || isOpen; !hasGap {
			x.finalBefore = e.number
		}
	}
	if x.cursor > x.committed || len(x.final) > 0 {
		x.commitAt = x.cursor
	}
}
