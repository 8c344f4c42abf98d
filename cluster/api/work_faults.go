package api

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// dropLeases applies Config.DropLease to commands that are about to be queued. Those that it picks
// then arrive too late, like those of a worker that was frozen.
func (w *workerConn) dropLeases(cmds []*fsmpb.Command, fences []fsm.Fence) {
	if w.s.cfg.DropLease == nil {
		return
	}
	for i, c := range cmds {
		task, step := cmp.Or(c.GetCompleteTask().GetTask(), c.GetCompleteItems().GetTask()), ""
		for _, r := range c.GetWriteJournal().GetRecords() {
			if r.GetKind() == uint32(fsm.ParseJournalEntryKind("step")) {
				task, step = c.GetWriteJournal().GetTask(), r.GetName()
			}
		}
		if len(task.GetJob()) != len(fsm.JobID{}) {
			continue
		}
		if ref := (fsm.TaskRef{Job: fsm.JobID(task.Job), Step: task.Step, Shard: task.Shard}); w.s.cfg.DropLease(w.s.host.Machine(), ref, step) {
			w.out.Release(fsm.Grant{Session: w.out.Session(), Fence: fences[i], Task: ref})
		}
	}
}
