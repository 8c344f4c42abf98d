package signals

import (
	"bytes"
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A link that sends a signal closes when the job gets that signal. If it stayed open, a second yes
// would be buffered, and approve the job's next question. It survives a timeout, because a reminder
// points to the same link. A link remembers which signal has closed it, because that signal may turn
// out not to decode.

// noSignal stands for the arrival number when a wait ends without a signal. Real ones are greater.
const noSignal = 1

// WaitEnd describes the end of a wait.
type WaitEnd struct {
	Names []string // the signals that could have ended it
	Taken string   // the one that has, or ""
	Seq   uint64   // its arrival number, or 0
}

func (e WaitEnd) cause() uint64 { return cmp.Or(e.Seq, noSignal) }

// WaitEnded closes the links for the signal that a wait has taken, and outdates the signals that it has overtaken.
func WaitEnded(t *txn.Tx, j *job.Job, end WaitEnd) {
	if len(end.Names) == 0 || !t.Since(meta.VersionLinksClose) {
		return
	}
	outdate(t, j, end)
	if end.Taken != "" {
		closeLinks(t, j, end.Taken, end.cause())
	}
}

// endBySignal describes the delivery of a signal to step i, which also ends the other cases of its
// select.
func endBySignal(j *job.Job, i uint32, seq uint64) WaitEnd {
	g := j.Plan.Graph
	name := g.Steps[i].Task
	end := WaitEnd{Names: []string{name}, Taken: name, Seq: seq}
	for _, race := range g.GuardedRaces(dag.StepID(i)) {
		for _, guard := range g.Guards(race) {
			if guard != dag.NoStep && g.Step(race).Enough() == 1 {
				end.Names = append(end.Names, g.Step(guard).Task)
			}
		}
	}
	return end
}

func closeLinks(t *txn.Tx, j *job.Job, signal string, seq uint64) {
	setClosedBy(t, j, 0, seq, func(l *Link) bool { return l.Signal == signal })
}

// reopenLinks opens the links that the signal with an arrival number has closed.
func reopenLinks(t *txn.Tx, j *job.Job, seq uint64) {
	setClosedBy(t, j, seq, 0, func(*Link) bool { return true })
}

// scanKeys is how many lookups cost as much as opening a scan.
const scanKeys = 4

// setClosedBy changes the field closedBy of the selected links that have no answer.
func setClosedBy(t *txn.Tx, j *job.Job, from, to uint64, selects func(*Link) bool) {
	if !t.Since(meta.VersionLinksClose) {
		return
	}
	t.Spend(txn.KeyCost)
	if t.Get(keyLinkHistory(j.ID)) == nil { // most jobs have no links, and are spared the scan
		return
	}
	var keys [][]byte
	var links []*Link
	low := record.KeyData(j.ID, record.PartLink)
	t.Ascend(low, record.PrefixEnd(low), linksMax, func(k, v []byte) {
		keys = append(keys, bytes.Clone(k))
		links = append(links, decodeLink(bytes.Clone(v)))
	})
	t.Spend(txn.KeyCost * (scanKeys + len(links)))
	for i, l := range links {
		if l.closes && l.Chosen == 0 && l.closedBy == from && selects(l) {
			l.closedBy = to
			b := l.encode()
			t.Set(keys[i], b)
			t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
		}
	}
}
