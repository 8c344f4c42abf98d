package workflowmodel_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflowmodel"
)

// command is a log command together with its equivalent in the model.
type command struct {
	entry    *fsmpb.Command
	model    []workflowmodel.Command
	answered func(txn.Answer)           // called if it is accepted
	idle     func(*workflowmodel.Round) // called at the end of the round
}

// alone is the set of verbs that need a log entry of their own.
var alone = map[string]bool{
	"wait": true, "restart": true, "drop-caches": true, "snapshot": true, "fork": true, "redrive": true,
	"submit": true, "submit-signal": true, "lose": true, "ok-items": true,
}

func one(c *fsmpb.Command, m workflowmodel.Command) []command {
	return []command{{entry: c, model: []workflowmodel.Command{m}}}
}

func resumeQueue(name string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ResumeQueue{ResumeQueue: &fsmpb.ResumeQueue{Namespace: "default", Queue: name}}}
}

func sendSignal(c *fsmpb.SendSignal) *fsmpb.Command {
	c.Namespace = "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: c}}
}

func (d *driver) newID() record.JobID {
	d.serial++
	return fsmtest.JobID(fmt.Sprint(d.script.Seed, ".", d.serial))
}

// translate returns the commands of an action; none if it does not apply.
func (d *driver) translate(a action) []command {
	if d.used == nil {
		d.used = map[string]bool{}
	}
	d.used[a.Verb] = true
	m := workflowmodel.Command{Verb: a.Verb, Job: a.Job, Step: a.Step, Name: a.Name, Key: a.Key, N: a.N}
	switch a.Verb {
	case "wait":
		d.clock, d.now = d.clock+unit, d.now+unit
		return nil
	case "drop-caches":
		check(d.DropCaches())
		return nil
	case "restart", "snapshot":
		d.restart(a.Verb == "snapshot")
		return nil
	case "pause-queue":
		return one(&fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{
			PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: a.Name},
		}}, m)
	case "resume-queue":
		return one(resumeQueue(a.Name), m)
	case "publish":
		m.Value, m.Subject = d.value(a), d.script.subject()
		return one(sendSignal(&fsmpb.SendSignal{Name: a.Name, Subject: m.Subject, Value: encode(m.Value)}), m)
	case "submit", "submit-signal":
		return d.submit(a, m)
	case "ok", "ok-items", "die", "fail", "timeout", "silent", "discard", "snooze", "release", "lose", "save", "tell", "log":
		if l := d.holding(a.Job, a.Step, a.Item); l != nil {
			return d.report(l, a, m)
		}
		return nil
	}
	if j := d.job(a.Job); j != nil {
		return d.manage(j, a, m)
	}
	return nil
}

func (d *driver) holding(job, step string, item uint64) *lease {
	for _, l := range d.leases {
		if !l.returned && l.Job == job && l.Step == step && l.Shard == item {
			return l
		}
	}
	return nil
}

func (d *driver) submit(a action, m workflowmodel.Command) []command {
	id := d.newID()
	m.Value = d.value(a)
	m.Submit = &workflowmodel.Submission{
		Graph: d.graph, StartInMS: a.Start * unit, StartWithinMS: a.Within * unit, TimeoutMS: a.Timeout * unit,
	}
	o := &fsmpb.JobOptions{StartInMs: a.Start * unit, StartWithinMs: a.Within * unit, TimeoutMs: a.Timeout * unit}
	submit := &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: dag.Encode(d.graph), Input: &fsmpb.Value{Inline: encode(m.Value)},
	}
	c := &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: submit}}
	if a.Verb == "submit" {
		o.Version, m.Submit.Version = a.Name, a.Name
	} else {
		m.Signal = d.value(a)
		o.Unique = &fsmpb.Unique{Key: d.script.subject()}
		c = sendSignal(&fsmpb.SendSignal{Name: a.Name, Value: encode(m.Signal), Start: submit})
	}
	submit.Options = must(proto.Marshal(o))
	all := one(c, m)
	all[0].answered = func(answer txn.Answer) {
		if d.byID[answer.Job] == nil {
			d.add(answer.Job, d.unused("A"), d.script.Workflows[0])
		}
	}
	return all
}

// report returns a worker's commands for an action on a lease.
func (d *driver) report(l *lease, a action, m workflowmodel.Command) []command {
	g := l.grant
	m.Lease, m.N = l.Lease, 0
	switch a.Verb {
	case "save":
		return one(fsmtest.Save(g, 0, "", d.index, "1"), m)
	case "tell":
		m.Verb = "note"
		return one(fsmtest.Tell(g, map[string]string{"seen": "yes"}, "", ""), m)
	case "log":
		m.Verb = "note"
		log := one(fsmtest.LogLines(g, "working"), m)
		m.Verb = "append"
		return append(log, one(fsmtest.Append(g, 1, "[1]"), m)...)
	case "silent":
		if g.HeartbeatMS == 0 || l.revoked {
			return nil
		}
		return one(&fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{
			TimeOutTask: &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()},
		}}, m)
	case "lose":
		return d.lose(g.Session)
	case "ok", "ok-items":
		return d.complete(l, a)
	case "release":
		d.ledger.interrupt(l)
		l.returned = true
		return one(fsmtest.Release(g), m)
	}
	if l.Task == "unbook" && (a.Verb == "discard" || a.Name == "Unwanted") && l.step.Kind == dag.StepMap {
		return nil // that would declare the item compensated, and leave its effect
	}
	l.returned = true
	c := fsmtest.Failure(g, "failed", a.Verb == "die")
	f := c.GetFailTask()
	f.Discard = a.Verb == "discard"
	f.Snooze = a.Verb == "snooze"
	f.Timeout = a.Verb == "timeout"
	if a.Name != "" {
		f.Error.Type = a.Name
	}
	options := l.step.Options
	if l.Task == "unbook" {
		options = l.step.Undo.Options
	}
	if f.Snooze || options.Retry.FirstMS == 0 {
		f.RetryAfterMs, m.N = unit, unit
	}
	if f.Timeout {
		d.ledger.interrupt(l)
	}
	return one(c, m)
}

func (d *driver) complete(l *lease, a action) []command {
	if l.step.Options.Partial() {
		a.Verb = "ok" // an item that gives the map enough results revokes the later leases
	}
	var c command
	var docs []string
	for next := l; next != nil; {
		v := d.value(a)
		next.returned = true
		d.ledger.complete(next, v["v"].(string))
		c.model, docs = append(c.model, workflowmodel.Command{Verb: "ok", Lease: next.Lease, Value: v}), append(docs, string(encode(v)))
		prev := next
		next = d.holding(l.Job, l.Step, prev.Shard+1)
		if a.Verb == "ok" || next == nil || l.step.Kind != dag.StepMap ||
			next.grant.Session != l.grant.Session || l.revoked || next.revoked ||
			next.grant.Fence != (record.Fence{Index: prev.grant.Fence.Index, Pos: prev.grant.Fence.Pos + 1}) {
			break
		}
	}
	c.entry = fsmtest.Complete(l.grant, docs[0])
	if a.Verb == "ok-items" && l.step.Kind == dag.StepMap && !l.revoked {
		c.entry = fsmtest.Together(l.grant, docs...)
	}
	return []command{c}
}

// lose ends a worker's session as if it had crashed, and opens another.
func (d *driver) lose(session uint64) []command {
	lost := command{entry: fsmtest.CloseWorker(session, true)}
	for _, l := range d.held() {
		if l.grant.Session == session {
			l.returned = true
			d.ledger.interrupt(l)
			lost.model = append(lost.model, workflowmodel.Command{Verb: "lost", Lease: l.Lease})
		}
	}
	i := slices.Index(d.workers[:], session)
	return []command{lost, {entry: d.openWorker(i), answered: func(a txn.Answer) { d.workers[i] = a.Session }}}
}

// manage returns an operator's commands for an action on a job.
func (d *driver) manage(j *trackedJob, a action, m workflowmodel.Command) []command {
	id := j.id
	switch a.Verb {
	case "cancel":
		return one(fsmtest.Cancel(id), m)
	case "retry", "redrive":
		m.Verb = "retry"
		all := one(fsmtest.Retry(id), m)
		all[0].answered = func(txn.Answer) { j.retriedAlone = true }
		return all
	case "fork":
		return d.fork(j, a, m)
	case "purge", "discard-job":
		m.Verb = "purge"
		all := one(fsmtest.Purge(id), m)
		if a.Verb == "discard-job" {
			all[0].entry.Kind = &fsmpb.Command_DiscardJob{DiscardJob: &fsmpb.DiscardJob{Job: id[:], Reason: "test"}}
		}
		all[0].answered = func(txn.Answer) { j.purged = true }
		return all
	case "pause", "hold":
		return one(fsmtest.Pause(id, a.Step), m)
	case "resume":
		return one(fsmtest.Resume(id), m)
	case "start":
		m.N *= unit
		return one(fsmtest.Start(id, 0, m.N), m)
	case "bind":
		return one(fsmtest.Bind(id, a.Name), m)
	case "change", "change-step":
		m.Verb, m.Value = "change", d.value(a)
		return one(fsmtest.ChangeInput(id, a.Step, string(encode(m.Value))), m)
	case "set-parallel":
		return one(fsmtest.SetMap(id, a.Step, uint32(a.N), -1), m)
	case "set-tolerate":
		return one(fsmtest.SetMap(id, a.Step, 0, int(a.N)), m)
	case "signal":
		m.Value = d.value(a)
		return one(sendSignal(&fsmpb.SendSignal{Name: a.Name, Job: id[:], Key: a.Key, Value: encode(m.Value)}), m)
	case "answer":
		m.Verb, m.Value = "answer", d.value(a)
		secret := sha256.Sum256(encode(m.Value))
		link := &fsmpb.CreateLink{Namespace: "default", Job: id[:], Name: a.Name, Sha256: secret[:],
			Person: "ann", Asks: "?", UntilMs: d.now + unit,
			Answers: []*fsmpb.Choice{{Label: "Yes", Value: encode(m.Value)}}}
		use := &fsmpb.Command{Kind: &fsmpb.Command_UseLink{UseLink: &fsmpb.UseLink{Job: id[:], Sha256: secret[:], Answer: 1}}}
		return append([]command{{entry: &fsmpb.Command{Kind: &fsmpb.Command_CreateLink{CreateLink: link}}}}, one(use, m)...)
	}
	panic(fmt.Errorf("the script has the unknown verb %q", a.Verb))
}

// fork does what the API does: it reads the new job from the state, and submits it.
func (d *driver) fork(j *trackedJob, a action, m workflowmodel.Command) []command {
	var input []byte
	var results map[string][]byte
	if a.N > 0 {
		m.Value = d.value(a)
		input = encode(m.Value)
	}
	if a.Name != "" {
		result := d.value(action{N: 2})
		m.Results, results = map[string]any{a.Name: result}, map[string][]byte{a.Name: encode(result)}
	}
	m.Name = d.unused("F")
	v := d.View()
	defer v.Close()
	f, err := v.Fork(j.id, a.Step, input, results)
	if refusal := new(refusal.Refusal); errors.As(err, &refusal) || errors.Is(err, job.ErrNotFound) {
		// Stand in for the rejected fork with a command that is also rejected and has no effect.
		return one(fsmtest.Retry(d.newID()), m)
	}
	check(err)
	id := d.newID()
	submit := &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: f.Graph, Input: &fsmpb.Value{Inline: f.Input},
		Options: must(proto.Marshal(f.Options)),
	}
	all := one(&fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: submit}}, m)
	all[0].answered = func(txn.Answer) { d.add(id, m.Name, j.workflow).forked = true }
	return all
}
