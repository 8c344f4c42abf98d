package aim

import (
	"bytes"
	"context"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// Dir is the directory that a run shares with its nodes. Unlike their memory, it survives failovers.
type Dir string

const (
	planFile        = "plan.json" // exists while faults other than repeats are wanted
	submissionsFile = "submissions.jsonl"
	stallsDir       = "stalls" // an empty file for each stalled attempt
)

// plan says when acknowledgments are lost, and for how long.
type plan struct {
	LoseFrom, LoseUntil time.Time
	Withhold            time.Duration
	MaxLost             int
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Start turns the faults on for a run of the given length. A lost acknowledgment can block or end
// the load, so they take up at most a third of the run, and neither its first third nor its end.
func (d Dir) Start(length time.Duration) error {
	return d.write(plan{
		LoseFrom:  time.Now().Add(length / 3),
		LoseUntil: time.Now().Add(length - length/20),
		Withhold:  min(length/3, MaxWithheld),
		MaxLost:   max(1, int(length/3/MaxWithheld)),
	})
}

func (d Dir) write(p plan) error {
	if err := os.MkdirAll(d.path(stallsDir), 0o755); err != nil {
		return err
	}
	doc, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return os.WriteFile(d.path(planFile), doc, 0o644)
}

// Stop turns off all faults but the repeats.
func (d Dir) Stop() error { return os.Remove(d.path(planFile)) }

func (d Dir) plan() (p plan, active bool) {
	doc, err := os.ReadFile(d.path(planFile))
	active = err == nil && json.Unmarshal(doc, &p) == nil
	return p, active
}

// AwaitStalls returns when the stalled attempts have had their effects. Call it after Stop.
func (d Dir) AwaitStalls(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxStall+unawareTime)
	defer cancel()
	for d.hasStalls() && wait.Sleep(ctx, stallTick) {
	}
}

func (d Dir) hasStalls() bool {
	marks, _ := os.ReadDir(d.path(stallsDir))
	return slices.ContainsFunc(marks, func(mark fs.DirEntry) bool {
		info, err := mark.Info()
		return err == nil && time.Since(info.ModTime()) < stallLifetime
	})
}

func (d Dir) stallFile(f fsm.Fence) string { return filepath.Join(d.path(stallsDir), f.String()) }

// The errors of these two only change how long AwaitStalls waits.
func (d Dir) markStall(f fsm.Fence)   { _ = os.WriteFile(d.stallFile(f), nil, 0o644) }
func (d Dir) unmarkStall(f fsm.Fence) { _ = os.Remove(d.stallFile(f)) }

// Submission is a job whose acknowledgment was withheld. Without Job, it records an external workflow.
type Submission struct {
	Workflow, Job string
	Begin, End    time.Time
	// Outwaited marks a second record: the caller had no key, and never saw an error.
	Outwaited bool
}

// Submissions is what the nodes have recorded about submissions.
type Submissions struct {
	Lost      []Submission
	External  []string // the workflows that were submitted while no handler ran
	Outwaited []string // workflows
}

// HasLost reports whether a submission of the workflow has lost its acknowledgment.
func (s Submissions) HasLost(workflow string) bool {
	return slices.ContainsFunc(s.Lost, func(lost Submission) bool { return lost.Workflow == workflow })
}

// Submissions reads the records of all nodes.
func (d Dir) Submissions() (all Submissions) {
	lines, _ := os.ReadFile(d.path(submissionsFile)) // missing until the first record
	for line := range bytes.Lines(lines) {
		var s Submission
		switch {
		case json.Unmarshal(line, &s) != nil:
		case s.Outwaited:
			all.Outwaited = append(all.Outwaited, s.Workflow)
		case s.Job != "":
			all.Lost = append(all.Lost, s)
		case !slices.Contains(all.External, s.Workflow):
			all.External = append(all.External, s.Workflow)
		}
	}
	return all
}

func (d Dir) record(s Submission) (ok bool) {
	f, err := os.OpenFile(d.path(submissionsFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return false
	}
	defer f.Close()
	return json.NewEncoder(f).Encode(s) == nil
}
