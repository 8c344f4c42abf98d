package datanotices

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
)

const (
	// maxWarnings limits what a job's status shows.
	maxWarnings = 32
	// A family of more than smallFamily jobs without a map-reduce is not read again for ordinaryFor.
	smallFamily = 4
	ordinaryFor = time.Minute
	// maxOrdinary limits how many of those are remembered.
	maxOrdinary = 1 << 16
)

// Children describes the descendants of jobs. Few have map-reduces, but only reading them all tells,
// which a client that polls must not pay for each time. It is safe for concurrent use.
type Children struct {
	mu       sync.Mutex
	ordinary map[parent]bool
	expires  time.Time
}

// parent differs once a job has finished, so that its final status is never outdated.
type parent struct {
	id         fsm.JobID
	finishedMS int64
}

func (c *Children) isOrdinary(p parent) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ordinary[p] && time.Now().Before(c.expires)
}

func (c *Children) setOrdinary(p parent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.expires) || len(c.ordinary) >= maxOrdinary {
		c.ordinary = map[parent]bool{}
		c.expires = now.Add(ordinaryFor)
	}
	c.ordinary[p] = true
}

// Warnings returns warnings about a job's descendants. Its own notices are in its statistics.
func (c *Children) Warnings(v *fsm.View, job *fsm.JobView) (warnings []string) {
	p := parent{job.ID, job.FinishedMS}
	if c.isOrdinary(p) {
		return nil
	}
	if _, hasChildren, _ := v.EachInFamily(job.ID, 1, func(fsm.JobID, *dag.Graph) {}); !hasChildren {
		return nil
	}
	f := (&Reader{View: v}).Family(job.ID)
	children := slices.DeleteFunc(f.Jobs, func(j Job) bool { return j.ID == job.ID })
	if len(children) == 0 {
		if f.size > smallFamily {
			c.setOrdinary(p)
		}
		return nil
	}
	for _, j := range children {
		child := fmt.Sprintf("child job %s (%s)", j.ID, j.Workflow)
		if j.Skipped > 0 {
			warnings = append(warnings, child+" has skipped "+humanize.Plural(j.Skipped, "bad record"))
		}
		for _, n := range j.Notices {
			has := " has a notice: "
			if n.Accepted {
				has = " has an accepted notice: "
			}
			warnings = append(warnings, child+has+n.Text)
		}
	}
	if more := len(warnings) - maxWarnings; more > 0 {
		warnings = append(warnings[:maxWarnings], "child jobs have "+humanize.Plural(uint64(more), "more notice"))
	}
	if f.Incomplete {
		warnings = append(warnings, "the notices of some child jobs are unknown: they are too many or unreadable")
	}
	if f.Hidden {
		warnings = append(warnings, "the notices of some child jobs are unknown: their results are encoded, "+
			"and their logs are incomplete; check WorkerConfig.TaskLog")
	}
	return warnings
}
