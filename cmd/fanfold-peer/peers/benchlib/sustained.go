package benchlib

import "time"

const (
	sustainedSpan = time.Minute
	maxBacklog    = 5 // batches that may wait for the worker
)

// Sustained is W7. It submits batches for a minute while a worker, which must be running, drains
// them. The time ends when all results are stored.
type Sustained struct {
	Batch   int             // tasks in a batch
	Submit  func(first int) // submits a batch, with ids from first
	Handled func() int      // counts the handler's calls
	Stored  func() int      // counts the stored results; it may be slow
}

// Run runs the workload.
func (s Sustained) Run() M {
	started := time.Now()
	submitted := 0
	hasRoom := func() bool { return submitted-s.Handled() < maxBacklog*s.Batch }
	for time.Since(started) < sustainedSpan && WaitFor(sustainedSpan, hasRoom) {
		s.Submit(submitted)
		submitted += s.Batch
	}
	WaitFor(sustainedSpan, func() bool { return s.Handled() >= submitted })
	completed := 0
	WaitFor(5*time.Second, func() bool {
		completed = s.Stored()
		return completed >= submitted
	})
	rate := float64(completed) / time.Since(started).Seconds()
	return M{"n": submitted, "completed": completed, "sustained_per_s": R(rate)}
}
