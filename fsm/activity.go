package fsm

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/view"
)

// Activities of a job. When its steps differ, the first that applies describes the job.
const (
	ActivityPaused       = view.ActivityPaused
	ActivityCompensating = view.ActivityCompensating
	ActivityStarted      = view.ActivityStarted
	ActivityRetry        = view.ActivityRetry
	ActivityThrottled    = view.ActivityThrottled
	ActivityPending      = view.ActivityPending
	ActivityWaiting      = view.ActivityWaiting
	ActivityScheduled    = view.ActivityScheduled
)

// SampleMS is the interval that a Sample covers.
const SampleMS = kernel.SampleMS

// ParseActivity reads a name as Activity.String prints it.
func ParseActivity(name string) (Activity, bool) { return view.ParseActivity(name) }

// BacklogOffsets returns what must be added to Reading.Routes to get the waiting tasks of each
// route. It reads every job.
func (m *Machine) BacklogOffsets() (map[Route]int64, error) {
	v, counted, err := m.BacklogView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	offsets, err := view.Of(v).Backlog()
	if err != nil {
		return nil, err
	}
	for r, n := range counted { // Order-independent: each route is adjusted by itself.
		offsets[r] -= n
	}
	return offsets, nil
}
