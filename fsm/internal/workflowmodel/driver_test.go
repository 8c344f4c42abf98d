package workflowmodel_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/fsm/internal/workflowmodel"
)

const (
	epoch = 1_800_000_000_000
	// batch is the number of histories that share a node. Each gets its own span of time.
	batch = 16
	span  = 140 * unit
)

// driver performs actions on a node, and records what workers and operators see.
type driver struct {
	*node
	script       *script
	graph        *dag.Graph // as submitted
	history      workflowmodel.History
	ledger       ledger
	jobs         []*trackedJob
	byID         map[record.JobID]*trackedJob
	leases       []*lease
	workers      [3]uint64 // sessions; the first has the version v1
	clock        int64     // in whole units
	serial       int       // makes values and IDs unique
	invariants   bool      // check the invariants after every entry
	maxReplays   int       // limit for workflowmodel.Check
	partlyJudged bool      // the model could judge only a part of the history
	used         map[string]bool
}

// trackedJob is what the driver knows of a job.
type trackedJob struct {
	id                  record.JobID
	name, state         string
	workflow            *dag.Graph
	view                *view.JobView
	parent, compensates *trackedJob
	detached, purged    bool
	retriedAlone        bool // a child job that was retried directly, not through its parent
	forked              bool
}

type lease struct {
	workflowmodel.Grant
	grant             txn.Grant
	job               *trackedJob
	step              *dag.Step // for a compensation, the step that it compensates
	revoked, returned bool
}

func newDriver(n *node, s *script) *driver {
	d := &driver{node: n, script: s, maxReplays: 2000, graph: s.link(s.Workflows[0]), byID: map[record.JobID]*trackedJob{}}
	d.clock = epoch + int64(s.Seed%batch+1)*span
	d.now = d.clock
	return d
}

func (d *driver) openWorker(i int) *fsmpb.Command {
	d.serial++
	c := fsmtest.OpenWorker(fmt.Sprint(d.script.Seed, ".", d.serial), 500, "do", "merge", "book", "unbook")
	o := c.GetOpenSession()
	o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: "other", Slots: 500})
	if i == 0 {
		o.Version = "v1"
	}
	return c
}

func (d *driver) begin() {
	for i, a := range d.apply(d.openWorker(0), d.openWorker(1), d.openWorker(2)).Answers {
		d.workers[i] = a.Session
	}
}

func (d *driver) held() (held []*lease) {
	for _, l := range d.leases {
		if !l.returned {
			held = append(held, l)
		}
	}
	return held
}

func (d *driver) job(name string) *trackedJob {
	for _, j := range slices.Backward(d.jobs) {
		if j.name == name {
			return j
		}
	}
	return nil
}

// value is a new document for a result, an input or a signal: "v" is unique, "b" is for conditions,
// "l" for maps and "t" for steps that wait until a date.
func (d *driver) value(a action) map[string]any {
	d.serial++
	token, list := fmt.Sprint("v", d.serial), []any{}
	for i := range a.N {
		list = append(list, fmt.Sprint(token, ".", i))
	}
	v := map[string]any{"v": token, "b": a.Flag, "l": list}
	if a.N%2 == 1 {
		v["t"] = time.UnixMilli(d.clock + a.N/2*unit).UTC().Format(time.RFC3339)
	}
	return v
}

// parse decodes a document, without the texts of errors and the times and senders of signals.
func parse(doc []byte) (v any) {
	check(json.Unmarshal(doc, &v))
	var strip func(v any)
	strip = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, x := range v {
				strip(x)
			}
		case map[string]any:
			if _, received := v["at"]; received {
				for _, name := range []string{"at", "by", "key", "link"} {
					delete(v, name)
				}
			}
			if v["error"] != nil {
				v["error"] = true
			}
			for _, x := range v {
				strip(x)
			}
		}
	}
	strip(v)
	return v
}

// ambiguousInEntry reports whether an action has no definite meaning after other commands of its
// entry. They may have started the next compensation job, which takes over the name, or have left a
// job between two runs, where a start command moves its next run.
func ambiguousInEntry(a action) bool {
	operator := a.Step == "" || a.Verb == "hold" || strings.HasPrefix(a.Verb, "set-") || a.Verb == "change-step"
	return a.Verb == "start" || (operator && strings.HasSuffix(a.Job, "!"))
}

// perform applies actions in one log entry, and then entries without commands until the node is
// idle.
func (d *driver) perform(actions []action) {
	var commands []command
	for _, a := range actions {
		if len(commands) > 0 && ambiguousInEntry(a) {
			continue
		}
		commands = append(commands, d.translate(a)...)
	}
	if len(commands) == 0 && actions[0].Verb != "wait" {
		return
	}
	d.history = append(d.history, workflowmodel.Round{NowMS: d.clock})
	round := &d.history[len(d.history)-1]
	var entry []*fsmpb.Command
	for _, c := range commands {
		entry = append(entry, c.entry)
	}
	r := d.apply(entry...)
	for i, c := range commands {
		if r.Answers[i].Again {
			panic(errors.New("a command did not fit into its entry"))
		}
		for _, m := range c.model {
			m.Accepted = r.Answers[i].Refusal == nil
			round.Commands = append(round.Commands, m)
		}
		if c.answered != nil && r.Answers[i].Refusal == nil {
			c.answered(r.Answers[i])
		}
	}
	// Compensation polls while a worker still holds a task, so a timer that changes nothing ends
	// the round.
	for ticks, waited := 0, false; ; ticks++ {
		d.observe(round, r)
		soon := r.NextDueMS != 0 && r.NextDueMS <= d.now+300
		if r.More || (soon && r.NextDueMS <= d.now+1) {
			d.now, waited = d.now+1, false
		} else if soon && (!waited || len(r.Touched) > 0) {
			d.now, waited = d.now+300, true
		} else {
			break
		}
		if ticks > 200 {
			panic(errors.New("the node does not become idle"))
		}
		r = d.apply()
	}
	for _, c := range commands {
		if c.idle != nil {
			c.idle(round)
		}
	}
}

func (d *driver) observe(round *workflowmodel.Round, r *txn.Result) {
	if d.invariants {
		check(d.Check())
	}
	round.Grants = append(round.Grants, nil)
	touched := r.Touched
	for _, g := range r.Grants {
		if !slices.Contains(touched, g.Task.Job) && d.byID[g.Task.Job] == nil {
			touched = append(touched, g.Task.Job)
		}
	}
	if len(touched) > 0 {
		v := d.View()
		defer v.Close()
		var look func(id record.JobID) *trackedJob
		look = func(id record.JobID) *trackedJob {
			seen, err := v.Job(id)
			j := d.byID[id]
			if errors.Is(err, job.ErrNotFound) {
				if j != nil {
					j.purged = true
				}
				return j
			}
			check(err)
			if j == nil {
				j = d.discover(seen, look)
			}
			j.view = seen
			checkNothingInferred(v, id)
			if j.state != seen.State.String() || seen.State == record.JobSuccess {
				j.state = seen.State.String()
				state := workflowmodel.JobState{Job: j.name, State: j.state}
				if seen.State == record.JobSuccess {
					var b strings.Builder
					check(v.JobResult(&b, id))
					state.Result = parse([]byte(b.String()))
				}
				if d.job(j.name) == j {
					round.Jobs = append(round.Jobs, state)
				}
			}
			return j
		}
		for _, id := range touched {
			look(id)
		}
	}
	for _, revoke := range r.Revokes {
		for _, l := range d.leases {
			if l.grant.Fence == revoke.Fence {
				l.revoked, round.Revoked = true, append(round.Revoked, l.Lease)
			}
		}
	}
	for _, g := range txn.EachGrant(r.Grants) {
		round.Grants[len(round.Grants)-1] = append(round.Grants[len(round.Grants)-1], d.lease(g).Grant)
	}
}

// discover names a job that the cluster has started by itself.
func (d *driver) discover(seen *view.JobView, look func(record.JobID) *trackedJob) *trackedJob {
	known := func(id record.JobID) *trackedJob {
		if j := d.byID[id]; j != nil {
			return j
		}
		return look(id)
	}
	if !seen.UndoOf.IsZero() {
		of := known(seen.UndoOf)
		j := d.add(seen.ID, of.name+"!", of.workflow)
		j.compensates = of
		return j
	}
	if seen.PartOf.IsZero() {
		return d.add(seen.ID, d.unused("A"), d.script.Workflows[0])
	}
	parent := known(seen.PartOf)
	name := parent.name + "/" + seen.PartStep
	if seen.PartItem > 0 {
		name += fmt.Sprintf("[%d]", seen.PartItem-1)
	}
	j := d.add(seen.ID, d.unused(name), d.script.workflow(seen.Workflow))
	j.parent = parent
	j.detached = parent.step(seen.PartStep).Options.Detached
	j.forked = parent.forked
	return j
}

func (d *driver) unused(name string) string {
	for d.job(name) != nil {
		name += "'"
	}
	return name
}

func (d *driver) add(id record.JobID, name string, workflow *dag.Graph) *trackedJob {
	j := &trackedJob{id: id, name: name, workflow: workflow}
	d.jobs, d.byID[id] = append(d.jobs, j), j
	return j
}

func (j *trackedJob) step(name string) *dag.Step {
	for i := range j.workflow.Steps {
		if j.workflow.Steps[i].Name == name {
			return &j.workflow.Steps[i]
		}
	}
	return nil
}

func (d *driver) lease(g txn.Grant) *lease {
	j := d.byID[g.Task.Job]
	input, _, err := d.GrantInput(&g, 1<<20)
	check(err)
	l := &lease{grant: g, job: j, step: j.step(g.Step),
		Lease: len(d.leases), Job: j.name, Step: g.Step, Shard: g.Task.Shard, Task: g.Kind, Queue: g.Queue,
		Input: parse(input), Saved: g.Saved, Key: fmt.Sprintf("%s/%s/%d", g.Task.Job, g.Step, g.Task.Shard)}
	if g.Undone > 0 { // as sdk.Key has it
		l.Key += fmt.Sprint("/", g.Undone)
	}
	if g.Session == d.workers[0] {
		l.Version = "v1"
	}
	d.leases = append(d.leases, l)
	d.ledger.start(d, l)
	return l
}

// finish removes all obstacles and lets every task succeed, until all jobs have ended.
func (d *driver) finish() {
	for range 400 {
		var todo []action
		for _, l := range d.held() {
			todo = append(todo, action{Verb: "ok", Job: l.Job, Step: l.Step, Item: l.Shard, N: 2})
		}
		busy := todo != nil
		for _, j := range d.jobs {
			if todo != nil || j.purged || d.job(j.name) != j {
				continue
			}
			todo = d.obstacles(j)
			busy = busy || todo != nil || j.state == "RUNNING"
		}
		switch {
		case !busy:
			return
		case todo == nil && d.used["pause-queue"]:
			d.perform([]action{{Verb: "resume-queue", Name: "default"}, {Verb: "resume-queue", Name: "other"}})
			delete(d.used, "pause-queue")
		case todo == nil:
			d.perform([]action{{Verb: "wait"}})
		default:
			d.perform(todo)
		}
	}
	panic(errors.New("a job does not end"))
}

func (d *driver) obstacles(j *trackedJob) []action {
	switch {
	case j.state == "RUNNING" && j.parent == nil && j.compensates == nil && strings.Count(j.name, "'") > 5:
		return []action{{Verb: "cancel", Job: j.name}} // ends an endless chain of jobs that pass a signal on
	case j.state == "PAUSED":
		return []action{{Verb: "resume", Job: j.name}}
	case j.state == "RUNNING" && j.view.Version == workflowmodel.VersionWithoutWorkers:
		return []action{{Verb: "bind", Job: j.name}}
	case j.state != "RUNNING" && j.state != "SUCCESS" && j.compensates != nil && !j.compensates.purged && !d.awaitsKey(j):
		return []action{{Verb: "retry", Job: j.name}}
	}
	var signals []action
	for _, s := range j.view.Steps {
		a := action{Verb: "signal", Job: j.name, Name: s.Task, N: 1}
		if s.Kind == string(dag.StepSignal) && s.State == record.TaskWaiting && !d.sent(a) {
			return append(signals, a)
		}
	}
	return nil
}

// awaitsKey reports whether the last retry of j was rejected, and a job that may hold the unique key
// of its family has yet to end.
func (d *driver) awaitsKey(j *trackedJob) bool {
	for _, r := range slices.Backward(d.history) {
		for _, c := range r.Commands {
			if c.Verb == "retry" && c.Job == j.name {
				return !c.Accepted && slices.ContainsFunc(d.jobs, func(o *trackedJob) bool {
					return o.parent == nil && o.compensates == nil && !o.purged && (o.state == "RUNNING" || o.state == "PAUSED") &&
						!strings.HasPrefix(j.name, o.name+"!") && !strings.HasPrefix(j.name, o.name+"/")
				})
			}
		}
	}
	return false
}

// sent reports whether the signal was sent in the latest unbroken run of signal rounds. The driver
// then lets time pass instead of repeating it.
func (d *driver) sent(a action) bool {
	for _, r := range slices.Backward(d.history) {
		if len(r.Commands) != 1 || r.Commands[0].Verb != a.Verb {
			return false
		}
		if c := r.Commands[0]; c.Job == a.Job && c.Name == a.Name {
			return true
		}
	}
	return false
}

// clear leaves the node empty for the next history.
func (d *driver) clear() {
	var commands []*fsmpb.Command
	for _, session := range d.workers {
		commands = append(commands, fsmtest.CloseWorker(session, false))
	}
	for _, j := range d.jobs {
		commands = append(commands, fsmtest.Purge(j.id))
	}
	d.apply(append(commands, resumeQueue("default"), resumeQueue("other"))...)
}
