package nodestats

const (
	// MaxLostTasks limits the tasks that a LostWorker names.
	MaxLostTasks = 10
	// maxLostWorkers limits the losses between two calls of TakeLost.
	maxLostWorkers = 10_000
)

// LostWorker describes a session that ended without a graceful shutdown.
type LostWorker struct {
	Session                  uint64
	Namespace, Name, Version string
	WallMS                   int64
	SilentMS, TTLMS          int64 // how long it was known to be away (0: not at all), and how long it could be
	Requeued, Dead           uint32
	Tasks                    []LostTask // the oldest

	GraceMS int64 // how long it lived after it had announced its shutdown; 0: it announced none
	// Interrupted is the one of its tasks that such losses have cut off most often: Interruptions times.
	Interrupted   LostTask
	Interruptions uint32
}

// LostTask is a task that a lost worker held.
type LostTask struct {
	Job, Step, Task string
	Shard           uint64
	Item            bool // it belongs to a map or fold, so Shard is set
	Dead            bool // it has reached its crash limit
}

// AddLost records a lost worker.
func (ms *Meters) AddLost(w LostWorker) {
	if len(ms.lost) < maxLostWorkers {
		ms.lost = append(ms.lost, w)
	}
}

// TakeLost removes and returns the workers that were lost since its previous call, oldest first.
func (ms *Meters) TakeLost() (lost []LostWorker) {
	lost, ms.lost = ms.lost, nil
	return lost
}
