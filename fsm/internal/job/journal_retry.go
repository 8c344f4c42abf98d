package job

// Uncompensated returns how many entries of a compensated function come before the first one whose
// effect was compensated. A retry keeps those, and all that are committed. entry reads an entry,
// and reverted reports whether the job of a successful call was compensated or is gone.
func (h *Journal) Uncompensated(entry func(n uint64) *Entry, reverted func(n uint64) bool) (keep uint64) {
	keep = h.Count
	for n, left := h.Count, h.Undoable; n > 0 && left > 0; n-- {
		e := entry(n)
		if e.Undoable && e.Finished() {
			left--
		}
		switch {
		case e.Copied, e.Final:
		case e.Kind == EntryCompensation && e.Undoes > 0:
			keep = min(keep, e.Undoes-1)
		case e.Kind == EntryCompensation:
			keep = min(keep, n-1)
		case e.Undoable && e.Finished() && e.Err == nil && reverted(n): // a call that succeeded, and was compensated
			keep = min(keep, n-1)
		}
	}
	return max(keep, h.Committed, min(h.Run, 1)) // a later run starts with its input
}
