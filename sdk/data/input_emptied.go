package data

import (
	"fmt"
	"maps"
	"slices"
)

// A file whose format has changed can stay within the limit of SkipBad. So a job fails if it skips all
// records of an input: its source, a side of Both, or a file. A task sees that for a file that it reads
// whole. For the other inputs, the step after the map phase adds up the tasks' reports.

// minEmptied is how many records an input must have for that, so that one bad event in a file of its
// own can still be skipped.
const minEmptied = 10

func errEmptied(input string, records int64) error {
	return fmt.Errorf("all %d records of %s are bad, which SkipBad does not allow: "+
		"run the job without SkipBad to see the cause, or leave that input out", records, input)
}

// droppedInputs has the number of skipped records of each input of a split, or someKept.
type droppedInputs map[string]int64

const someKept = -1

// newDroppedInputs returns nil for a job without SkipBad, to keep the results of its tasks small.
func newDroppedInputs(limit BadRecords) droppedInputs {
	if limit == (BadRecords{}) {
		return nil
	}
	return droppedInputs{}
}

func (d droppedInputs) add(input string, skipped int64) {
	if skipped == someKept || d[input] == someKept {
		d[input] = someKept
	} else {
		d[input] += skipped
	}
}

// note adds a piece.
func (d droppedInputs) note(p *piece, records, skipped int64) {
	if d == nil {
		return
	}
	if skipped < records {
		skipped = someKept
	}
	source := "the source" + p.sideName()
	d.add(source, skipped)
	if p.isPartial() {
		d.add(p.Path+" in "+source, skipped)
	}
}

// droppedByCached returns the droppedInputs of a split from the cache, which has no bad records.
func droppedByCached(limit BadRecords, pieces []piece, records int64) droppedInputs {
	dropped := newDroppedInputs(limit)
	for i := range pieces {
		dropped.note(&pieces[i], records, 0)
	}
	return dropped
}

// checkKept returns an error if the runs have skipped all records of some input.
func checkKept(runs []run) error {
	all := droppedInputs{}
	for i := range runs {
		r := &runs[i]
		if r.Dropped == nil && r.Tally.Records > r.Tally.Skipped {
			return nil // an earlier release does not say which inputs it has kept
		}
		for input, skipped := range r.Dropped {
			all.add(input, skipped)
		}
	}
	for _, input := range slices.Sorted(maps.Keys(all)) {
		if all[input] >= minEmptied {
			return errEmptied(input, all[input])
		}
	}
	return nil
}
