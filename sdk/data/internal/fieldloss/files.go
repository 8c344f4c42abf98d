package fieldloss

import (
	"slices"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Some errors show only when all tasks have read their files. Each task notes what it has seen in its
// result, which passes through the cluster's log, so the notes have limits.
const (
	maxReadingBytes = 64 << 10 // of all readings of a task
	maxPath         = 200      // bytes at the end of a file's path
	maxName         = 120      // bytes of a type's or a field's name
	maxUnfilled     = 256      // fields of one type
)

// Reporting is implemented by a data.Rows whose values depend on the types of its file's columns.
type Reporting interface {
	// Report calls Filled. It is called after the last row.
	Report(to Boundary, path string)
}

// Decoded notes the required strings that a decoder has not met.
func (b Boundary) Decoded(d *format.Decoder) {
	for t, unfilled := range d.Unfilled() {
		fields := unfilled.Fields
		record := b.text(printable(t.String(), maxName))
		b.set.Merge(mapreduce.Counters{Unfilled: map[string][]string{record: fields[:min(len(fields), maxUnfilled)]}})
	}
}

// Filled notes how a file has filled the fields of a record. Those not in forms have others.
func (b Boundary) Filled(path, record string, forms map[string]mapreduce.Form, others mapreduce.Form) {
	r := mapreduce.Reading{
		Record: b.text(printable(record, maxName)),
		File:   printable(path[max(0, len(path)-maxPath):], maxPath),
		Forms:  map[string]mapreduce.Form{},
		Others: others,
	}
	for field, form := range forms {
		if form != others {
			r.Forms[printable(field, maxName)] = form
		}
	}
	if !b.set.addReading(r) {
		b.Add("the files have too many different columns to compare them all", 0)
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

// Readings returns what Filled has noted.
func (s *Set) Readings() []mapreduce.Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.readings)
}
