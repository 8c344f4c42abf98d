// Package datanotices gathers the notices and skipped records of the map-reduces in a job and its
// descendants. It reads them from the results of their steps, or from their logs if a codec has
// encoded those.
package datanotices

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	maxFamily = 1000 // jobs
	// maxJobs and maxBytes limit what one Reader reads.
	maxJobs  = 20_000
	maxBytes = 16 << 20
	// thoroughFactor multiplies those three limits for a search in the background.
	thoroughFactor = 50
	maxResultBytes = 64 << 20
	// maxLogChunks is more than fit into a job's log.
	maxLogChunks = 1 << 20
	// maxText limits a notice.
	maxText = 2000
)

// Job is a job with at least one map-reduce.
type Job struct {
	ID       fsm.JobID
	Workflow string
	Notices  []Notice
	Skipped  uint64 // bad records

	hidden bool // see Family.Hidden
}

// Notice is a notice about values or about an export.
type Notice struct {
	Text     string
	Accepted bool // by a strict job of the family

	inVerdict string // its text in a mapreduce.Verdict
}

// Family is a job with its descendants.
type Family struct {
	Jobs       []Job
	Incomplete bool // a limit was reached, or a result was unreadable
	Hidden     bool // a table is encoded, and its worker has not sent its whole log
	size       int  // all jobs that were looked up
}

// Reader reads the families of one request.
type Reader struct {
	View        *fsm.View
	Thorough    bool // it has higher limits, because no request waits for it
	jobs, bytes int
}

func (r *Reader) limit(n int) int {
	if r.Thorough {
		return n * thoroughFactor
	}
	return n
}

// IsPlan reports whether a task is named like the first of a map-reduce.
func IsPlan(task string) bool { return strings.HasSuffix(task, ".plan") }

func hasMapReduce(g *dag.Graph) bool {
	if !slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return IsPlan(s.Task) }) {
		return false
	}
	status := new(apiv1.JobStatus) // a task of the user's may have such a name
	for i := range g.Steps {
		status.Steps = append(status.Steps, &apiv1.StepStatus{Name: g.Steps[i].Name, Task: g.Steps[i].Task})
	}
	return len(mapreduce.Find(status)) > 0
}

// Family never fails, because a damaged job must not hide a status or other problems.
func (r *Reader) Family(top fsm.JobID) Family {
	f := Family{Incomplete: r.jobs >= r.limit(maxJobs) || r.bytes > r.limit(maxBytes)}
	if f.Incomplete {
		return f
	}
	accepted := map[string]bool{}
	n, more, err := r.View.EachInFamily(top, r.limit(maxFamily), func(id fsm.JobID, g *dag.Graph) {
		if !hasMapReduce(g) {
			return
		}
		j := Job{ID: id, Workflow: g.Name}
		if r.read(&j, accepted) != nil {
			f.Incomplete = true
		}
		f.Hidden = f.Hidden || j.hidden
		f.Jobs = append(f.Jobs, j)
	})
	r.jobs += n
	f.size = n
	f.Incomplete = f.Incomplete || more || err != nil
	for _, j := range f.Jobs {
		for i, n := range j.Notices {
			j.Notices[i].Accepted = accepted[n.inVerdict]
		}
	}
	return f
}

// add adds the counters of a map-reduce, or of an export if the name is empty.
func (j *Job) add(mapReduce string, c mapreduce.Counters) {
	j.Skipped += uint64(max(0, c.RecordsSkipped))
	for _, doubt := range mapreduce.Doubts(c) {
		n := Notice{Text: doubt.Name[:min(len(doubt.Name), maxText)], inVerdict: doubt.Name}
		if doubt.Value > 0 {
			n.Text += fmt.Sprintf(" (count %d)", doubt.Value)
		}
		if mapReduce != "" {
			n.inVerdict = mapreduce.Attribute(mapReduce, doubt.Name)
		}
		j.Notices = append(j.Notices, n)
	}
}

// statusOf returns as much of a job's status as package mapreduce needs.
func statusOf(j *fsm.JobView) *apiv1.JobStatus {
	status := new(apiv1.JobStatus)
	for _, s := range j.Steps {
		step := &apiv1.StepStatus{Name: s.Name, Kind: s.Kind, Task: s.Task, Total: s.Total}
		if s.State == fsm.TaskSuccess { // only then does it have a result
			step.Succeeded = s.Succeeded
		}
		status.Steps = append(status.Steps, step)
	}
	return status
}

// logged returns what each step of a job's current run has logged.
func (r *Reader) logged(j *fsm.JobView) (map[string]mapreduce.Logged, error) {
	page, err := r.View.Logs(j.ID, fsm.LogFilter{MinLevel: math.MinInt32}, 0, maxLogChunks)
	steps := map[string]mapreduce.Logged{}
	for _, line := range page.Lines {
		r.bytes += len(line.Text)
		if line.Run == j.Run {
			step := steps[line.Step]
			step.Add(line.Text)
			steps[line.Step] = step
		}
	}
	return steps, err
}

// read adds a job's finished tables and exports to j, and the notices that it has accepted to a set.
func (r *Reader) read(j *Job, accepted map[string]bool) error {
	view, err := r.View.Job(j.ID)
	if err != nil {
		return err
	}
	status := statusOf(view)
	logs := sync.OnceValues(func() (map[string]mapreduce.Logged, error) { return r.logged(view) })
	// result returns a step's log instead if a codec has encoded any of the result.
	result := func(step *apiv1.StepStatus) ([]byte, *mapreduce.Logged, error) {
		to := limitedBuffer{reader: r}
		err := r.View.StepResult(&to, j.ID, step.GetName())
		if err != nil || !bytes.Contains(to.doc.Bytes(), []byte(`{"$encoded":`)) {
			return to.doc.Bytes(), nil, err
		}
		steps, err := logs()
		return nil, new(steps[step.GetName()]), err
	}
	for _, step := range status.GetSteps() {
		if !strings.HasSuffix(step.GetTask(), mapreduce.GateSuffix) || step.GetSucceeded() == 0 {
			continue
		}
		var verdict mapreduce.Verdict
		if doc, logged, err := result(step); err != nil {
			return err
		} else if logged != nil {
			verdict = logged.Verdict
		} else if json.Unmarshal(doc, &verdict) != nil {
			continue // a task of the user's has such a name
		}
		for _, text := range verdict.Accepted {
			accepted[text] = true
		}
	}
	for _, m := range mapreduce.Find(status) {
		if m.Finish.GetSucceeded() == 0 {
			continue
		}
		var table struct{ Counters mapreduce.Counters }
		if doc, logged, err := result(m.Finish); err != nil {
			return err
		} else if logged != nil {
			table.Counters = logged.Counters
			j.hidden = j.hidden || !logged.Finished
		} else if err := json.Unmarshal(doc, &table); err != nil {
			return err
		}
		j.add(m.Name, table.Counters)
	}
	var encoded mapreduce.Counters
	exported, err := mapreduce.ExportNotices(status, func(step *apiv1.StepStatus) ([]byte, error) {
		doc, logged, err := result(step)
		if logged != nil {
			encoded.Add(logged.Counters)
		}
		return doc, err
	})
	exported.Add(encoded)
	j.add("", exported)
	return err
}

var errTooLarge = errors.New("the results are too large")

// limitedBuffer charges what it holds to a Reader.
type limitedBuffer struct {
	reader *Reader
	doc    bytes.Buffer
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.reader.bytes += len(p)
	if b.reader.bytes > b.reader.limit(maxBytes) || b.doc.Len()+len(p) > maxResultBytes {
		return 0, errTooLarge
	}
	return b.doc.Write(p)
}
