package stepfault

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
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// Dir is the directory that a run shares with its nodes. Unlike their memory, it survives failovers.
type Dir string

const (
	planFile        = "plan.json"  // exists while faults other than repeats are wanted
	kindsFile       = "kinds.json" // a node reads it when it starts
	submissionsFile = "submissions.jsonl"
	signalsFile     = "signals.jsonl"
	drainsFile      = "drains.jsonl"
	evictionsFile   = "evictions.jsonl"
	obstaclesFile   = "obstacles.jsonl"
	stallsDir       = "stalls" // an empty file for each stalled attempt
)

// plan says when acknowledgments are lost and for how long, and who kills workers.
type plan struct {
	Killer              string // the address that takes a KillRequest
	LoseFrom, LoseUntil time.Time
	Withhold            time.Duration
	MaxLost             int
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Select limits the faults to some kinds. Call it before the nodes start, because they repeat tasks
// even without a plan.
func (d Dir) Select(kinds appfault.Selection) error {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}
	doc, err := json.Marshal(kinds)
	if err != nil {
		return err
	}
	return os.WriteFile(d.path(kindsFile), doc, 0o644)
}

// selection is that of all kinds, unless Select was called.
func (d Dir) selection() (kinds appfault.Selection) {
	if d == "" {
		return kinds
	}
	if doc, err := os.ReadFile(d.path(kindsFile)); err == nil {
		_ = json.Unmarshal(doc, &kinds) // Select has written all of it
	}
	return kinds
}

// Start turns the faults on for a run of the given length. A lost acknowledgment can block or end
// the load, so they take up at most a third of the run, and neither its first third nor its end.
// killer is the TCP address at which the run answers a [KillRequest].
func (d Dir) Start(length time.Duration, killer string) error {
	return d.write(plan{
		Killer:    killer,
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

// Submission is a job whose acknowledgment was withheld. Without Begin, it records an external
// workflow. For a signal, Workflow is the signal's name, and Job its receiver if it has one.
type Submission struct {
	Workflow, Job string
	Begin, End    time.Time
	SDKKey        string // of a signal, if the SDK has made it up
	// Outwaited marks a second record: the caller had no key, and never saw an error.
	Outwaited bool
}

// Submissions is what the nodes have recorded about submissions, or about signals.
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
func (d Dir) Submissions() Submissions { return d.submissionsIn(submissionsFile) }

// Signals is Submissions for signals.
func (d Dir) Signals() Submissions { return d.submissionsIn(signalsFile) }

func (d Dir) submissionsIn(file string) (all Submissions) {
	for _, s := range readLines[Submission](d, file) {
		switch {
		case s.Outwaited:
			all.Outwaited = append(all.Outwaited, s.Workflow)
		case !s.Begin.IsZero():
			all.Lost = append(all.Lost, s)
		case !slices.Contains(all.External, s.Workflow):
			all.External = append(all.External, s.Workflow)
		}
	}
	return all
}

func (d Dir) record(file string, s Submission) (ok bool) { return d.appendLine(file, s) }

// eviction records why an attempt has lost its lease. A stall gets a record at each of its stages,
// because another fault may end it early.
type eviction struct {
	Job   string
	Fence fsm.Fence
	Kind  diagnosis.Kind
}

// recordEviction ignores an error, after which the fault looks like a worker's own release.
func (d Dir) recordEviction(task fsm.TaskRef, f fsm.Fence, kind diagnosis.Kind) {
	d.appendLine(evictionsFile, eviction{Job: task.Job.String(), Fence: f, Kind: kind})
}

// Evictions returns what the nodes did to each attempt whose lease they took before a step.
func (d Dir) Evictions() map[fsm.Fence]diagnosis.Kind {
	all := map[fsm.Fence]diagnosis.Kind{}
	for _, e := range readLines[eviction](d, evictionsFile) {
		all[e.Fence] = e.Kind
	}
	return all
}

// readLines skips a record that a killed node has left incomplete.
func readLines[Record any](d Dir, name string) (all []Record) {
	lines, _ := os.ReadFile(d.path(name)) // missing until the first record
	for line := range bytes.Lines(lines) {
		var r Record
		if json.Unmarshal(line, &r) == nil {
			all = append(all, r)
		}
	}
	return all
}

func (d Dir) appendLine(name string, record any) (ok bool) {
	f, err := os.OpenFile(d.path(name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return false
	}
	defer f.Close()
	return json.NewEncoder(f).Encode(record) == nil
}
