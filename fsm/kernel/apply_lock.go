package kernel

// applyLock is a mutex made of a channel. Apply holds it while Pebble stalls a write until a paced
// flush is done. In a synctest bubble, a goroutine that waited for a sync.Mutex meanwhile would keep
// virtual time, and so the flush, from advancing.
type applyLock chan struct{}

func newApplyLock() applyLock { return make(applyLock, 1) }

func (l applyLock) Lock()   { l <- struct{}{} }
func (l applyLock) Unlock() { <-l }
