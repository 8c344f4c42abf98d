package fieldloss

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// A task's result carries its readings through the cluster's log.
const (
	maxReadingBytes = 64 << 10 // of all readings of a task
	maxPath         = 200      // bytes at the end of a file's path
)

// Reporting is implemented by a data.Rows that has notices about its file.
type Reporting interface {
	// Report is called after the last row.
	Report(to File)
}

// File adds the notices about one input file.
type File struct {
	Boundary
	Path    string
	Partial bool // the task reads only a range of it
}

func (f File) shownPath() string { return printable(f.Path[max(0, len(f.Path)-maxPath):], maxPath) }

// AllSkipped reports that every record was bad. A small file can stay within the limit of SkipBad,
// although its format has changed.
func (f File) AllSkipped() {
	if f.Path != "" && !f.Partial {
		f.About(mapreduce.Input, "skipped", "all records of a file were skipped: see the list of bad records", 1)
	}
}

// Decoded is like Boundary.Decoded, and also notes the file for comparison with the job's others.
func (f File) Decoded(d *format.Decoder) {
	directories := format.PartitionOf(f.Path)
	f.Boundary.Decoded(d, directories)
	for _, use := range d.FieldUse() {
		forms := map[string]mapreduce.Form{}
		for _, name := range unfilled(slices.Concat(use.Unfilled, use.NullText), directories) {
			forms[name] = mapreduce.Missing
		}
		f.Filled(use.Type.String(), forms, mapreduce.Plain)
		f.Gaps(unfilled(use.Gaps, directories)...)
	}
}

// EmptyCells notes, by field, how many of the rows of a CSV file lack a value that they need.
func (f File) EmptyCells(empty map[string]int64, rows int64) {
	if rows == 0 {
		return
	}
	forms := map[string]mapreduce.Form{}
	for _, field := range slices.Sorted(maps.Keys(empty)) {
		f.Gaps(field)
		if empty[field] == rows {
			forms[field] = mapreduce.Missing
		}
	}
	f.Filled("row", forms, mapreduce.Plain)
}

// Gaps notes fields that need a value, and have none in some of the file's records.
func (f File) Gaps(fields ...string) {
	f.set.mu.Lock()
	defer f.set.mu.Unlock()
	for _, field := range fields {
		f.set.gaps.Add(mapreduce.Gaps{printable(field, maxName): f.shownPath()})
	}
}

// Gaps returns what File.Gaps has noted.
func (s *Set) Gaps() mapreduce.Gaps {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.gaps)
}

// Filled notes how the file has filled the fields of a record. Those not in forms have others.
func (f File) Filled(record string, forms map[string]mapreduce.Form, others mapreduce.Form) {
	r := mapreduce.Reading{
		Record:  f.text(printable(record, maxName)),
		File:    f.shownPath(),
		Partial: f.Partial,
		Forms:   map[string]mapreduce.Form{},
		Others:  others,
	}
	for field, form := range forms {
		if form != others {
			r.Forms[printable(field, maxName)] = form
		}
	}
	if !f.set.addReading(r) {
		f.About(mapreduce.Input, "uncompared", "the files have too many different columns to compare them all", 0)
	}
}

// addReading reports whether there was room for the reading, if it needs any.
func (s *Set) addReading(r mapreduce.Reading) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.AddsTo(s.readings) {
		return true
	}
	size := len(r.Record) + len(r.File)
	for field, form := range r.Forms {
		size += len(field) + len(form)
	}
	if s.readingBytes+size > maxReadingBytes {
		return false
	}
	s.readingBytes += size
	s.readings = append(s.readings, r)
	return true
}

// Readings returns what File.Filled has noted.
func (s *Set) Readings() []mapreduce.Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.readings)
}
