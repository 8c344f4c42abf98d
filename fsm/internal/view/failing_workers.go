package view

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// FailingWorker is a worker whose latest attempts of a task have all failed.
type FailingWorker struct {
	Session         uint64
	Worker, Task    string
	Failures        uint64
	FirstMS, LastMS int64 // wall times of those failures
	// Alternations is how often this node has seen another worker succeed between two of them.
	Alternations uint64
}

// FailingWorkers lists the live workers of a namespace that have failed a task at least the given
// number of times in a row. It leaves out the tasks that all of their workers fail.
func (v View) FailingWorkers(namespace string, times uint64) (all []FailingWorker, err error) {
	defer record.Catch(&err)
	healthy := map[string]int{} // workers, by task
	for k, b := range v.Disk.ScanTag(record.TagSession) {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b))
		if s.Namespace != namespace || !s.Live() {
			continue
		}
		for _, kind := range s.Kinds {
			healthy[kind.GetName()]++
		}
		for _, f := range s.Failures {
			task := dispatch.DecodeKind(f.Kind, v.Disk.MustGet(record.KeyKind(f.Kind))).Name
			healthy[task]--
			if f.Count >= times {
				all = append(all, FailingWorker{
					Session: s.ID, Worker: s.Worker, Task: task, Failures: f.Count,
					FirstMS: v.State.Shown(f.FirstMS), LastMS: v.State.Shown(f.LastMS),
					Alternations: v.Machine.Alternations(s.ID, f),
				})
			}
		}
	}
	return slices.DeleteFunc(all, func(w FailingWorker) bool { return healthy[w.Task] == 0 }), nil
}
