package data

import (
	"strconv"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// A job can skip a whole input within the limit of SkipBad, and then replace an export by an empty
// one. A task notices that only for a file that it reads whole. For the other inputs, each task
// reports what it has kept, and the step after the map phase compares the reports.

const allSkippedText = "all records of a source or a file were skipped: see the list of bad records"

var allSkipped = mapreduce.Input.Label("skipped", allSkippedText)

// keptInputs has the inputs that a split has records of, and whether it has kept any of them. An
// input is the job's source, a side of Both, or a file that is read in several splits.
type keptInputs map[string]bool

// newKeptInputs returns nil for a job without SkipBad, to keep the results of its tasks small.
func newKeptInputs(limit BadRecords) keptInputs {
	if limit == (BadRecords{}) {
		return nil
	}
	return keptInputs{}
}

// note adds a piece that has records.
func (k keptInputs) note(p *piece, hasKept bool) {
	if k == nil {
		return
	}
	side := strconv.Itoa(p.Side)
	k[side] = k[side] || hasKept
	if p.isPartial() {
		file := side + " " + p.Path
		k[file] = k[file] || hasKept
	}
}

// keptByCached returns the keptInputs of a split from the cache, which has no bad records.
func keptByCached(limit BadRecords, pieces []piece, records int64) keptInputs {
	if records == 0 {
		return nil
	}
	kept := newKeptInputs(limit)
	for i := range pieces {
		kept.note(&pieces[i], true)
	}
	return kept
}

// hasEmptiedInput reports whether the runs have skipped all records of some input.
func hasEmptiedInput(runs []run) bool {
	all := keptInputs{}
	for i := range runs {
		r := &runs[i]
		if r.Kept == nil && r.Tally.Records > r.Tally.Skipped {
			return false // a worker of release 0.8 does not say which inputs it has kept
		}
		for input, hasKept := range r.Kept {
			all[input] = all[input] || hasKept
		}
	}
	for _, hasKept := range all {
		if !hasKept {
			return true
		}
	}
	return false
}

// noticeEmptied adds the notice allSkipped, unless a task has already reported one of its files.
func noticeEmptied(c *Counters) {
	for text := range c.Noticed {
		if mapreduce.HasLabel(text, []string{string(mapreduce.Input) + ":skipped"}) {
			return
		}
	}
	c.Add(Counters{Noticed: map[string]int64{allSkipped: 0}})
}
