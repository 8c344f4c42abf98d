package kernel

// applyLock is a mutex made of a channel. Apply holds it while a commit waits for a flush or a
// compaction, which may sleep. In a synctest bubble, a goroutine that waited for a sync.Mutex
// meanwhile would keep virtual time, and so that work, from advancing.
type applyLock chan struct{}

func newApplyLock() applyLock { return make(applyLock, 1) }

func (l applyLock) Lock()   { l <- struct{}{} }
func (l applyLock) Unlock() { <-l }
