package journal

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// A grant can bring buffered signals along (job.Journal.SignalWindow), so that a function handles many
// requests in one attempt. They stay in the inbox until a write names them in the records of its waits.

// matchSignals finds the signals that the waits of a write have received, and fills w.received. If a
// wait would not get its signal now, as when another step has taken it, the function is replayed.
func (a attempt) matchSignals(c *fsmpb.WriteJournal, w *checkedWrite) *refusal.Refusal {
	var last uint64
	for _, rec := range c.Records {
		last = max(last, rec.SignalOrder)
	}
	if last == 0 || !a.t.Since(meta.VersionSignalBatches) {
		return nil
	}
	if a.j.State == record.JobPaused {
		return a.requeue(pausedMessage)
	}
	buffered := signals.PeekNames(a.t, a.j, last)
	w.received = make([]string, len(c.Records))
	for i, rec := range c.Records {
		if rec.SignalOrder == 0 {
			continue
		}
		oldest := slices.IndexFunc(buffered, func(s job.BufferedSignal) bool { return w.entries[i].Accepts(s.Name) })
		if oldest < 0 || buffered[oldest].Seq != rec.SignalOrder {
			return a.requeue("the signals of job %s have changed since its dispatch: the function is replayed")
		}
		w.received[i] = buffered[oldest].Name
		buffered = slices.Delete(buffered, oldest, oldest+1)
	}
	return nil
}

// finishWithSignal gives a wait that is about to be appended the oldest signal of a name.
func (f function) finishWithSignal(e *job.Entry, name string) {
	cases := e.Cases
	if e.Kind == job.EntryFirst {
		won := job.Case{Signal: name}
		e.Winner = uint64(slices.Index(e.Cases, won))
		e.Cases = []job.Case{won}
	}
	e.Value.Inline = signals.TakeFor(f.t, f.j, name, e)
	e.FinishedMS = f.t.Now
	f.waitEnded(e, cases)
}
