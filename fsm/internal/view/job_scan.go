package view

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/rarekeyindex"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// JobScan describes a pass over jobs in the order of their IDs. The zero value visits all, newest
// first.
type JobScan struct {
	After       record.JobID // where the previous pass stopped; zero for the first
	OldestFirst bool
	Filter      JobFilter
	// States, unless it is empty, restricts the scan further. If it or the filter rules out SUCCESS,
	// the scan's cost does not depend on the number of successful jobs.
	States []record.JobState
	// Over, unless it is nil, is called after each job that was read, matching or not. The scan
	// stops when it returns true.
	Over func() bool
}

func (s *JobScan) selection() store.Selection {
	keys := store.Selection{Low: []byte{record.TagJob}, High: []byte{record.TagJob + 1}, Reverse: !s.OldestFirst}
	switch {
	case s.After.IsZero():
	case s.OldestFirst:
		keys.Low = append(record.KeyJob(s.After), 0)
	default:
		keys.High = record.KeyJob(s.After)
	}
	if s.Filter.State != 0 {
		keys.Classes = rarekeyindex.JobsIn(s.Filter.State)
	} else if !slices.Contains(s.States, record.JobSuccess) {
		for _, state := range s.States {
			keys.Classes |= rarekeyindex.JobsIn(state)
		}
	}
	return keys
}

// eachJob calls f for the jobs of a scan, until f returns false. A job is valid only during the
// call. It returns the last job that it has read if it stops early, and otherwise zero.
func (v View) eachJob(s JobScan, f func(*job.Job) bool) (last record.JobID) {
	mayMatch := v.prefilter(&s)
	v.Disk.Store.Select(s.selection(), func(k, b []byte) bool {
		more := true
		if mayMatch(b) {
			j := job.DecodeJob(record.ParseJobKey(k), b)
			more = !v.selects(&s.Filter, j) || f(j)
		}
		if over := s.Over != nil && s.Over(); over || !more {
			last = record.ParseJobKey(k)
			return false
		}
		return true
	})
	return last
}

// prefilter returns a test that rejects most jobs by their encoded records, because decoding a
// record costs several times as much as reading it.
func (v View) prefilter(s *JobScan) func(encoded []byte) bool {
	f := &s.Filter
	var parts [][]byte // of the job's options, which its record contains
	if f.Where != nil {
		for name, value := range *f.Where {
			if value != "" { // that matches a job without the attribute
				parts = append(parts, []byte(value), []byte(name))
			}
		}
	}
	if !f.PartOf.IsZero() {
		parts = append(parts, f.PartOf[:])
	}
	return func(encoded []byte) bool {
		head, ok := rarekeyindex.PeekJob(encoded)
		switch {
		case !ok:
			return true // DecodeJob reports the damage
		case f.State != 0 && f.State != head.State, len(s.States) > 0 && !slices.Contains(s.States, head.State):
			return false
		case f.Namespace != "" && f.Namespace != string(head.Namespace):
			return false
		case f.Workflow != "" && f.Workflow != v.StoredGraph(head.Graph).Name:
			return false
		}
		return !slices.ContainsFunc(parts, func(part []byte) bool { return !bytes.Contains(encoded, part) })
	}
}

// Scan calls f for the jobs of a scan, until f returns false. It returns the JobScan.After with
// which to continue, or zero at the end.
func (z *Summarizer) Scan(s JobScan, f func(Candidate) bool) (next record.JobID, err error) {
	defer record.Catch(&err)
	z.inputs.beginScan(s.OldestFirst)
	defer z.inputs.endScan()
	return z.v.eachJob(s, func(j *job.Job) bool { return f(z.candidate(z.withAllSteps(j))) }), nil
}
