package jobtree

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Look is how a state is drawn. It names a CSS class and a symbol, and is the word in the legend.
type Look string

// Looks, in order of decreasing need for attention.
const (
	Failed      Look = "failed"
	Retrying    Look = "retrying"
	Running     Look = "running"
	Paused      Look = "paused"
	Waiting     Look = "waiting"
	Queued      Look = "queued"
	Canceled    Look = "canceled"
	Compensated Look = "compensated"
	Blocked     Look = "blocked"
	Succeeded   Look = "succeeded"
	Skipped     Look = "skipped"
)

var looks = []Look{Failed, Retrying, Running, Paused, Waiting, Queued, Canceled, Compensated, Blocked, Succeeded, Skipped}

// LookOf returns the Look of a state of a job, step, task or attempt.
func LookOf(state string) Look {
	switch state {
	case "FAILURE", "DEAD", "EXPIRED", "STUCK", "ERROR", "TIMEOUT", "SILENT", "WORKER_LOST":
		return Failed
	case "RETRY":
		return Retrying
	case "STARTED", "RUNNING", "COMPENSATING", "UNDOING":
		return Running
	case "PAUSED":
		return Paused
	case "WAITING", "SCHEDULED":
		return Waiting
	case "PENDING", "THROTTLED":
		return Queued
	case "CANCELED", "RELEASED", "DISCARDED":
		return Canceled
	case "UNDONE":
		return Compensated
	case "SUCCESS":
		return Succeeded
	case "SKIPPED":
		return Skipped
	}
	return Blocked
}

// StateOf returns the one word that pages show for a job: its activity, or else its state.
func StateOf(j *apiv1.JobStatus) string {
	return cmp.Or(j.GetActivity().GetState(), statusview.JobState(j))
}

// State returns the node's state. A step that waits for its child job has the state of that job.
func (n *Node) State() string {
	switch {
	case n.Entry != nil && (n.Child == nil || n.Entry.GetState() != "WAITING"):
		return n.Entry.GetState()
	case n.Child != nil && (n.Step == nil || n.Step.GetState() == "WAITING"):
		return StateOf(n.Child)
	case n.Compensation:
		return n.Job.GetUndo().GetState()
	}
	return n.Step.GetState()
}

// Look returns how the node is drawn. A step with items looks like the busiest of them.
func (n *Node) Look() Look {
	s, look := n.Step, LookOf(n.State())
	switch {
	case n.ForEach() && look == Waiting && s.GetStarted() > 0:
		return Running
	case !n.HasItems() || (look != Running && look != Queued):
		return look
	case s.GetStarted() > 0:
		return Running
	case s.GetRetrying() > 0:
		return Retrying
	}
	return Queued
}

// What says what the node runs.
func (n *Node) What() string {
	if n.Entry != nil {
		return entryKind(n.Entry)
	}
	if n.Function() {
		return cmp.Or(n.Journal.GetHeld(), n.Journal.GetWaitingFor(), "function "+n.Step.GetTask())
	}
	switch kind, task := n.Step.GetKind(), n.Step.GetTask(); kind {
	case "":
		return n.Child.GetWorkflow()
	case "task", "some", "map", "fold":
		return task
	case "job":
		return "job " + task
	case "jobs":
		return "jobs " + task
	case "expand":
		return "planned job"
	case "compensate":
		return "child jobs"
	default:
		return kind + " " + task
	}
}

// Count is a number of steps or items that have the same Look.
type Count struct {
	Look Look
	N    uint64
}

// Tally counts nodes by their Look, the most urgent first.
func Tally(nodes []*Node) (counts []Count) {
	byLook := map[Look]uint64{}
	for _, n := range nodes {
		byLook[n.Look()]++
	}
	for _, look := range looks {
		if byLook[look] > 0 {
			counts = append(counts, Count{look, byLook[look]})
		}
	}
	return counts
}

// Progress is how far a node with several parts has come.
type Progress struct {
	Parts       []Count // in the order of the bar; the rest of Total has not started
	Done, Total uint64
	Unit        string
	Text        string // if set, replaces the counts in String
}

// Progress returns the progress of a map, a fold, the jobs of a step, or the steps of a child job.
// It returns nil for other nodes.
func (n *Node) Progress() *Progress {
	s := n.Step
	switch {
	case n.HasItems() || (n.ForEach() && s.GetState() == "WAITING"):
		p := &Progress{Done: s.GetSucceeded(), Total: s.GetTotal(), Unit: map[string]string{"map": "item", "fold": "task", "jobs": "job"}[s.GetKind()]}
		p.Parts = []Count{
			{Succeeded, s.GetSucceeded()}, {Failed, s.GetDead()}, {Canceled, s.GetDiscarded()}, {Retrying, s.GetRetrying()}, {Running, s.GetStarted()},
		}
		return p
	case n.ForEach(): // only a step that waits has counts by state
		return &Progress{Total: n.Trace.ChildCount, Unit: "job"}
	case n.Journal != nil:
		return n.journalProgress()
	case n.Child != nil:
		p := ProgressOf(n.steps())
		if n.Child.GetState() == "SUCCESS" { // its skipped steps are done, too
			p.Done = p.Total
		}
		return p
	}
	return nil
}

// ProgressOf returns the progress of some steps.
func ProgressOf(steps []*Node) *Progress {
	p := &Progress{Total: uint64(len(steps)), Unit: "step"}
	for _, c := range slices.Backward(Tally(steps)) {
		if c.Look == Succeeded || c.Look == Compensated {
			p.Done += c.N
		}
		if c.Look != Blocked && c.Look != Queued {
			p.Parts = append(p.Parts, c)
		}
	}
	return p
}

// String gives the progress in words.
func (p *Progress) String() string {
	switch {
	case p.Text != "":
		return p.Text
	case p.Total == 0:
		return "no " + p.Unit + "s"
	case p.Done == p.Total || p.Parts == nil:
		return humanize.Plural(p.Total, p.Unit)
	}
	return fmt.Sprintf("%s of %s", humanize.Count(p.Done), humanize.Count(p.Total))
}

// Trouble returns the most urgent of the parts that have failed or are still active, in words.
func (p *Progress) Trouble() (Look, string) {
	for _, look := range []Look{Failed, Retrying, Running} {
		for _, c := range p.Parts {
			if c.Look == look && c.N > 0 {
				return look, humanize.Count(c.N) + " " + string(look)
			}
		}
	}
	return "", ""
}

// steps returns the steps of the job that n stands for, or the entries of its journal.
func (n *Node) steps() []*Node {
	if n.Function() {
		return n.Inner
	}
	return n.Inner[:len(n.Child.GetSteps())]
}

// LastError returns the message of the node's last failure, or "".
func (n *Node) LastError() string {
	return cmp.Or(n.Step.GetError(), n.Entry.GetError(), n.Child.GetError()).GetMessage()
}
