package compensation

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A function can have more compensations than fit into one graph. Its compensation job then covers
// one page of them, and the log entry that ends it creates the job for the next page. The record stays
// UNDOING in between, so whatever waits for the compensation waits for its last page.

// pageAt returns the page of a scope that continues with entry n of function i.
func (s scope) pageAt(i uint32, n uint64) *job.CompensationPage {
	page := &job.CompensationPage{Step: i, Entry: n}
	for step, covered := range s.steps {
		if covered {
			page.Scope = append(page.Scope, uint64(step))
		}
	}
	return page
}

// startNextPage continues a compensation whose job has succeeded, and reports whether there is more.
func startNextPage(t *txn.Tx, j *job.Job, u *job.Compensation) (more bool) {
	if u.Next == nil {
		return false
	}
	s := scope{from: u.Next, uncertainOnly: u.UncertainOnly}
	if u.Partial {
		s.steps = make([]bool, len(j.Steps))
		for _, step := range u.Next.Scope {
			s.steps[step] = true
		}
	}
	u.Next = nil
	if start(t, j, u, s) {
		return true
	}
	markIfComplete(t, j, u) // the remaining calls have been compensated meanwhile
	return false
}

// markIfComplete marks the function that earlier pages have begun, unless another page continues it.
func markIfComplete(t *txn.Tx, j *job.Job, u *job.Compensation) {
	if u.PartlyReverted == 0 {
		return
	}
	if step := u.PartlyReverted - 1; u.Next == nil || u.Next.Step != step {
		markStep(t, j, u, step)
		u.PartlyReverted = 0
	}
}
