package checker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// maxStampErrorMS is the tolerated error of an entry's timestamp.
const maxStampErrorMS = 500

// clocks checks the entries' timestamps against the runner's clock. The true time of an entry is
// unknown, but the history bounds it: it is after the start of any operation at the same or an
// earlier index, and before the end of any operation at the same or a later index.
func clocks(e *evidence.Evidence, all []event, last func(fsm.JobID) *fsm.JobView) []evidence.Verdict {
	return []evidence.Verdict{stamps(e, marksOf(e.Ops, all)), recorded(all, last)}
}

// stamps checks that timestamps follow elapsed time, whatever the wall clocks did. A cluster that
// was bootstrapped with wrong clocks keeps that offset.
func stamps(e *evidence.Evidence, m marks) evidence.Verdict {
	v := evidence.Verdict{ID: "T3", Rule: "log timestamps track elapsed time within 500 ms, even if wall clocks are wrong"}
	if e.Start.IsZero() {
		return v // there is no clock to compare with
	}
	startMS := e.Start.UnixMilli()
	last := e.Duration + time.Hour // upper bound for entries that no client observed
	founded := int64(-1)           // possible clock offset at bootstrap, in ms
	for _, entry := range e.Ledger.Entries {
		// A leader's first entry repeats the time of the previous one.
		if entry.NowMS == 0 || (len(entry.Commands) == 1 && entry.Commands[0].GetDetachSessions() != nil) {
			continue
		}
		from, until := m.bounds(entry.Index, last)
		if until == last {
			continue // no upper bound is known
		}
		if founded < 0 || allNodesWereDown(e.Faults, until) {
			founded = maxClockOffset(e.Faults, until)
		}
		v.Count++
		slack := founded + maxStampErrorMS + until.Milliseconds()/100 // cluster time slews toward the wall clocks
		if over := entry.NowMS - startMS - until.Milliseconds() - slack; over > 0 {
			v.Violate(fmt.Sprintf("index %d: timestamp %d is %d ms ahead of the time elapsed at %v", entry.Index, entry.NowMS, over+slack, until))
		}
		if under := startMS + from.Milliseconds() - slack - entry.NowMS; under > 0 {
			v.Violate(fmt.Sprintf("index %d: timestamp %d is %d ms behind the time elapsed at %v", entry.Index, entry.NowMS, under+slack, from))
		}
	}
	return v
}

// allNodesWereDown reports whether all nodes were down at once before the given time. The cluster
// measures such an outage by its wall clocks.
func allNodesWereDown(faults []evidence.Fault, until time.Duration) bool {
	return slices.ContainsFunc(faults, func(f evidence.Fault) bool {
		return (f.Nemesis == "kill-all" || f.Nemesis == "blackout") && f.Begin <= until
	})
}

// recorded checks that each time in the state equals the highest timestamp in the log up to that
// point, so that time never goes back.
func recorded(all []event, last func(fsm.JobID) *fsm.JobView) evidence.Verdict {
	v := evidence.Verdict{ID: "T3", Rule: "the state machine's time is the latest log timestamp, and never goes backward"}
	ends := map[fsm.JobID]event{}
	for _, e := range all {
		switch e.kind {
		case submitted:
			j := last(e.job)
			if j == nil {
				continue
			}
			v.Count++
			if j.CreatedMS != e.nowMS {
				v.Violate(fmt.Sprintf("index %d: job %s was created at %d; the latest timestamp is %d", e.index, e.job, j.CreatedMS, e.nowMS))
			}
		case retried:
			delete(ends, e.job)
		case ended:
			ends[e.job] = e
		}
	}
	for id, e := range ends {
		if j := last(id); j != nil && j.State.Ended() {
			v.Count++
			if j.FinishedMS != e.nowMS {
				v.Violate(fmt.Sprintf("index %d: job %s finished at %d; the latest timestamp is %d", e.index, id, j.FinishedMS, e.nowMS))
			}
		}
	}
	return v
}

// wrongClock matches the clock offset in the Target of a fault.
var wrongClock = regexp.MustCompile(`clock ([+-]\d+\.\d) s`)

// maxClockOffset returns the largest offset, in ms, that any clock may have had before the given
// time.
func maxClockOffset(faults []evidence.Fault, until time.Duration) (most int64) {
	for _, f := range faults {
		if f.Begin > until {
			continue
		}
		for _, found := range wrongClock.FindAllStringSubmatch(f.Target, -1) {
			if s, err := strconv.ParseFloat(found[1], 64); err == nil {
				most = max(most, int64(max(s, -s)*1000)+100) // the text is rounded to 100 ms
			}
		}
	}
	return most
}

// marks holds the bounds that the history gives for the time of each log index. Both lists are
// sorted by index.
type marks struct {
	began []mark // the entry was appended after this time
	known []mark // the entry was committed before this time
}

type mark struct {
	index uint64
	at    time.Duration
}

// marksOf collects bounds from operations that report an index, and from submissions, whose index
// it finds through their job.
func marksOf(ops []history.Op, all []event) (m marks) {
	made := map[string]uint64{}
	for _, e := range all {
		if e.kind == submitted {
			made[e.job.String()] = e.index
		}
	}
	first := map[string]bool{} // keys that were submitted before
	for _, op := range ops {
		if op.Kind == "submit" && op.Key != "" {
			again := first[op.Key]
			first[op.Key] = true
			if index := made[op.Value]; op.Outcome == history.OK && index > 0 {
				m.known = append(m.known, mark{index, op.End})
				if !again { // otherwise an earlier call may have created the job
					m.began = append(m.began, mark{index, op.Begin})
				}
			}
		}
		if op.Index > 0 && op.Outcome == history.OK {
			m.known = append(m.known, mark{op.Index, op.End})
		}
	}
	byIndex := func(a, b mark) int { return cmp.Compare(a.index, b.index) }
	slices.SortFunc(m.began, byIndex)
	slices.SortFunc(m.known, byIndex)
	for i := 1; i < len(m.began); i++ {
		m.began[i].at = max(m.began[i].at, m.began[i-1].at)
	}
	for i := len(m.known) - 2; i >= 0; i-- {
		m.known[i].at = min(m.known[i].at, m.known[i+1].at)
	}
	return m
}

// bounds returns the interval in which an entry was appended. If no client observed the entry, the
// interval ends at the given time. An entry before the first submission has no real lower bound,
// because the cluster started before the history did.
func (m marks) bounds(index uint64, last time.Duration) (from, until time.Duration) {
	after := func(list []mark, index uint64) int {
		n, _ := slices.BinarySearchFunc(list, index, func(k mark, index uint64) int { return cmp.Compare(k.index, index) })
		return n
	}
	from = -last
	if n := after(m.began, index+1); n > 0 {
		from = m.began[n-1].at
	}
	until = last
	if n := after(m.known, index); n < len(m.known) {
		until = m.known[n].at
	}
	return from, until
}
