// Package find (server internals) implements the full-text (substring) search over jobs. It matches
// a job's ID, key, headers, attributes, last error, workflow and task names, and the start of its
// input.
//
// The search uses an in-memory index that the queried node builds on demand, rebuilds while
// searches continue, and drops when they stop.
package find

import (
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/fsm"
)

// Finder searches the jobs in this node's state. It is safe for concurrent use.
type Finder struct {
	index *jobindex.TextIndex
}

// New returns a Finder. open returns a view of the node's current state.
func New(open func() *fsm.View) *Finder { return &Finder{index: jobindex.NewText(open)} }

// Query selects the jobs that match a filter and contain a text.
type Query struct {
	fsm.JobFilter        // must have a namespace
	Text          string // case-insensitive
	// Keep, unless it is nil, is a further test for the jobs that match.
	Keep  func(fsm.JobID) (bool, error)
	After fsm.JobID // Next of the previous page; zero for the first page
	Limit int       // page size
}

// Found is a page of jobs, newest ID first.
type Found struct {
	Jobs     []*fsm.JobView
	Next     fsm.JobID // Query.After for the next page; zero if all jobs have been searched
	Searched uint64    // number of jobs examined
}

// Find returns one page of results. v is a view of the same state. A search stops after about
// 250 ms, so a page may be short or empty even though Next is set.
func (f *Finder) Find(v *fsm.View, q Query) (Found, error) {
	page, err := f.index.Find(v, jobindex.TextQuery(q))
	return Found(page), err
}
