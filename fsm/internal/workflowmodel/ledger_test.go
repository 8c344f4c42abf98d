package workflowmodel_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workflowmodel"
)

// ledger is the outside world: the task "book" has an effect, once for each idempotency key, and
// "unbook" removes it. An attempt that is interrupted has had its effect. Except for race losers,
// the ledger's rules need no model: they follow the values from task to task.
type ledger struct {
	effects []*effect
	sources map[string][]*effect // the effects that each returned value derives from
}

type effect struct {
	*lease
	runs           []uint64  // run numbers (continue-as-new) of its job and of that job's ancestors
	sources        []*effect // the effects that its input derives from
	stands, undone bool
}

func unbalanced(format string, args ...any) {
	panic(&workflowmodel.Difference{Round: -1, Rule: format, Text: "ledger: " + fmt.Sprintf(format, args...)})
}

func (b *ledger) effect(key any) *effect {
	for _, e := range b.effects {
		if e.Key == key {
			return e
		}
	}
	return nil
}

// sourcesOf lists the effects that a document was computed from.
func (b *ledger) sourcesOf(v any) (all []*effect) {
	switch v := v.(type) {
	case string:
		token, _, _ := strings.Cut(v, ".")
		return slices.Clip(b.sources[token])
	case []any:
		for _, x := range v {
			all = append(all, b.sourcesOf(x)...)
		}
	case map[string]any:
		for _, x := range v {
			all = append(all, b.sourcesOf(x)...)
		}
	}
	return all
}

// scope lists the jobs whose failure compensates an effect: its own job and that job's ancestors.
// It stops above a job that is detached or was retried directly, and at one that was purged or has
// continued as new.
func (e *effect) scope() (jobs []*trackedJob) {
	for j := e.job; j != nil && !j.purged && j.view.Run == e.runs[len(jobs)]; j = j.parent {
		jobs = append(jobs, j)
		if j.detached || j.retriedAlone {
			break
		}
	}
	return jobs
}

func (j *trackedJob) independent() bool {
	return j != nil && (j.detached || j.forked || j.purged || j.parent.independent())
}

// start checks an attempt that a worker has received.
func (b *ledger) start(d *driver, l *lease) {
	if l.Task == "unbook" {
		e := b.effect(l.Input.(map[string]any)["key"])
		if e == nil {
			unbalanced("%s %s compensates a key that no task had", l.Job, l.Step)
		}
		if slices.ContainsFunc(d.held(), func(o *lease) bool { return o.Key == e.Key }) {
			unbalanced("%s %s is compensated while a worker still runs it", e.Job, e.Step)
		}
		for _, later := range b.effects {
			if later.stands && slices.Contains(later.sources, e) && slices.Contains(later.scope(), e.job) {
				unbalanced("%s %s is compensated before %s %s, which used its result", e.Job, e.Step, later.Job, later.Step)
			}
		}
		return
	}
	sources := b.sourcesOf(l.Input)
	for _, e := range sources {
		if e.undone && l.job.compensates == nil && !l.job.independent() {
			unbalanced("%s %s runs with a result of %s %s, which was compensated", l.Job, l.Step, e.Job, e.Step)
		}
	}
	if e := b.effect(l.Key); e != nil && e.undone {
		unbalanced("%s %s runs with a key that was compensated", l.Job, l.Step)
	} else if e == nil && l.Task == "book" {
		e = &effect{lease: l, sources: sources}
		for j := l.job; j != nil; j = j.parent {
			e.runs = append(e.runs, j.view.Run)
		}
		b.effects = append(b.effects, e)
	}
}

func (b *ledger) interrupt(l *lease) {
	if e := b.effect(l.Key); e != nil {
		e.stands = true
	}
}

func (b *ledger) complete(l *lease, token string) {
	sources := b.sourcesOf(l.Input)
	if l.Task == "unbook" {
		e := b.effect(l.Input.(map[string]any)["key"])
		e.stands, e.undone = false, true
	} else if e := b.effect(l.Key); e != nil {
		e.stands, sources = true, append(sources, e)
	}
	if b.sources == nil {
		b.sources = map[string][]*effect{}
	}
	b.sources[token] = sources
}

// balance checks the effects after all jobs have ended. allowed has the keys of the effects that
// the model leaves uncompensated.
func (b *ledger) balance(d *driver, allowed map[string]bool) {
	count := map[string]uint64{}
	for i, e := range b.effects {
		if !e.stands {
			continue
		}
		for _, j := range e.scope() {
			if c := d.job(j.name + "!"); j.state != "SUCCESS" && (c == nil || !c.purged) {
				unbalanced("the effect of %s %s stands, but job %s is %s", e.Job, e.Step, j.name, j.state)
			}
		}
		if !allowed[e.Key] {
			unbalanced("the effect of %s %s stands, but the model has compensated it", e.Job, e.Step)
		}
		for _, o := range b.effects[:i] {
			if o.stands && o.grant.Task == e.grant.Task && o.runs[0] == e.runs[0] {
				unbalanced("the effect of %s %s stands twice", e.Job, e.Step)
			}
		}
		if e.job.view.Run == e.runs[0] {
			count[e.Job+" "+e.Step]++
		}
	}
	for _, j := range d.jobs {
		for _, s := range j.view.Steps {
			if s.Task == "book" && s.State == record.TaskSuccess && j.state == "SUCCESS" && !j.purged &&
				!j.step(s.Name).Options.Settled && count[j.name+" "+s.Name] < s.Succeeded {
				unbalanced("job %s has succeeded without the effects of its step %s", j.name, s.Name)
			}
		}
	}
}
