// Package coverage counts what has happened to each task and step of an application. It reads only
// the committed log, which has the rejected reports too. A fault that was ordered but had no effect
// thus does not count, and one that happened by chance does.
package coverage

import (
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

const (
	// maxSteps limits the rows of a function, since a step's name may contain an ID.
	maxSteps   = 50
	otherSteps = "(other steps)"
)

// Cell counts one kind of event in a row.
type Cell struct {
	Count   int
	Applies bool // the event was possible
}

// Missed reports whether the event was possible and never happened.
func (c Cell) Missed() bool { return c.Applies && c.Count == 0 }

func (c *Cell) add(possible, happened bool) {
	c.Applies = c.Applies || possible || happened
	if happened {
		c.Count++
	}
}

// Row is a task, or a step of a function. A function's own row is its code after the last step.
type Row struct {
	Task, Step  string
	Succeeded   bool
	Ran         Cell // a worker reported a result or an error
	Repeated    Cell // after an earlier run had succeeded
	Moved       Cell // in another process than the job's previous step
	Stalled     Cell // after a newer attempt had reported it
	Killed      Cell // by an aimed kill, before its worker had reported it
	Held        Cell // the function did not fit its journal
	Drained     Cell // before its worker had reported it
	KilledAfter Cell // by an aimed kill, just after its success
}

// Name identifies the row in a sentence.
func (r *Row) Name() string {
	if r.Step == "" {
		return r.Task
	}
	return r.Task + "/" + r.Step
}

// Hold is the first hold of a job.
type Hold struct {
	Job              fsm.JobID
	Task, Reason     string
	Entry            uint64
	Nondeterministic bool // as opposed to a panic
}

// Expiry is the loss of a worker's session.
type Expiry struct {
	At  time.Time
	TTL time.Duration
}

// Table is the coverage of a run.
type Table struct {
	Rows     []*Row            // by task; its steps follow it in the order of their first run
	Events   []diagnosis.Event // what happened to each job
	Holds    []Hold
	Departed []string // functions that do not hold their jobs, and have departed from a journal
	// The last run of a step in a job of a schedule, and in any other job; zero if there was none.
	LastScheduled, LastUnscheduled time.Time
	Requested                      bool // a client or a webhook has asked for a job
	Signaled                       bool // by something other than a function
	Expiries                       []Expiry
}

// Count reads a log.
func Count(entries []committedlog.Entry, aimed Aimed) *Table {
	c := newCounter(aimed)
	for i := range entries {
		c.read(&entries[i])
	}
	c.finishEvents()
	for _, task := range slices.Sorted(maps.Keys(c.rows)) {
		c.Rows = append(c.Rows, c.rows[task]...)
	}
	return &c.Table
}

// Missed returns the names of the rows that have missed the event of a column.
func (t *Table) Missed(column Column) (names []string) {
	for _, row := range t.Rows {
		if column.Of(row).Missed() {
			names = append(names, row.Name())
		}
	}
	return names
}

// Total sums up a column.
func (t *Table) Total(column Column) (sum Cell) {
	for _, row := range t.Rows {
		sum.Count += column.Of(row).Count
		sum.Applies = sum.Applies || column.Of(row).Applies
	}
	return sum
}

// Column is one kind of event.
type Column struct {
	Name string
	Of   func(*Row) Cell
}

// The columns.
var (
	Ran         = Column{"ran", func(r *Row) Cell { return r.Ran }}
	Repeated    = Column{"repeated", func(r *Row) Cell { return r.Repeated }}
	Moved       = Column{"moved", func(r *Row) Cell { return r.Moved }}
	Stalled     = Column{"stalled", func(r *Row) Cell { return r.Stalled }}
	Killed      = Column{"killed", func(r *Row) Cell { return r.Killed }}
	Held        = Column{"held", func(r *Row) Cell { return r.Held }}
	Drained     = Column{"drained", func(r *Row) Cell { return r.Drained }}
	KilledAfter = Column{"killed-after", func(r *Row) Cell { return r.KilledAfter }}
)
