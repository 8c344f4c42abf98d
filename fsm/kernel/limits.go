package kernel

// CountHeld counts the existing leases in a new concurrency limit. Lease ranges are split first.
func (t *Tx) CountHeld(l *Limit) {
	t.loosenAll(func(*stretch) bool { return true })
	t.M.CountHeld(l)
}

// LimitChanged makes dispatch reconsider everything that a limit applies to.
func (t *Tx) LimitChanged(l *Limit) { t.M.limitChanged(l) }

// BringForward applies a raised rate to the tasks that already wait for it.
func (t *Tx) BringForward(s *Limiter) { t.M.bringForward(s) }
