package journal

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// setAsideSignal makes the awaited entry of a write unfinished, if the worker cannot decode its
// signal. A timeout is part of the entry, and so stays as it was.
func (f function) setAsideSignal(h *job.Journal, c *fsmpb.WriteJournal) {
	awaitsOne := c.Suspend && len(c.Await) == 1 && c.Await[0] != 0
	if c.UndecodableSignal == "" || !awaitsOne || !f.t.Since(meta.VersionSetAside) {
		return
	}
	e := f.entry(c.Await[0])
	if e.Signal() == "" {
		return
	}
	signals.SetAside(f.t, f.j, signals.Undecoded{
		Name: e.Signal(), Reason: c.UndecodableSignal, Seq: e.Seq, Reader: f.ref.Step, Direct: e.Direct,
	}, e.Value.Inline)
	f.t.RemoveUsage(f.j)
	f.dropOutcome(h, e)
	f.t.AddUsage(f.j)
	f.j.Dirty = true
	e.Direct = false
	f.put(c.Await[0], e)
	h.ID = f.t.Index // another worker may have the function in memory, with that signal
}

// waitEnded tells package signals that an entry has finished. cases are those that it had before.
func (f function) waitEnded(e *job.Entry, cases []job.Case) {
	end := signals.WaitEnd{Taken: e.Signal(), Seq: e.Seq}
	if e.Kind == job.EntrySignal {
		end.Names = []string{e.Name}
	}
	for _, c := range cases {
		if c.Signal != "" {
			end.Names = append(end.Names, c.Signal)
		}
	}
	signals.WaitEnded(f.t, f.j, end)
}
