package view

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Fork is the submission of a new job that continues from a step of another job.
type Fork struct {
	Graph, Input []byte
	Options      *fsmpb.JobOptions
	// Plan says which results of the old job are reused. The other steps run from scratch.
	Plan     []RerunStep
	Warnings []string

	original *job.Job
	effects  []manage.Effect // that it could repeat or skip
	tooLarge bool
	unread   *refusal.Refusal // none of its steps reads its new input
	noRepair *refusal.Refusal // it would repeat the work of a child's replacement
}

// forkDoc is the input of a forked job; see dag.Graph.Fork.
type forkDoc struct {
	Input json.RawMessage            `json:"input"`
	Steps map[string]json.RawMessage `json:"steps"`
}

// unwrapInput returns the input that a job's steps read, without the results that a fork stores
// beside it.
func unwrapInput(j *job.Job, stored []byte) []byte {
	if !j.Opts.GetForkTakes() {
		return stored
	}
	var doc forkDoc
	if json.Unmarshal(stored, &doc) != nil || doc.Input == nil {
		return stored
	}
	return doc.Input
}

// Fork prepares a job that continues from the named step of another job, or that runs all steps
// again if the name is "". It reuses the results that dag.Graph.Rerun keeps. The given results, by
// step name, override those of earlier steps, and a non-nil input overrides the job's input.
// The name may also be that of a journal entry; see JournalCut.
func (v View) Fork(id record.JobID, from string, input []byte, results map[string][]byte) (f *Fork, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, job.ErrNotFound
	}
	if r := job.RefuseDamaged(j); r != nil && from != "" {
		return nil, r
	}
	cut, err := v.forkCut(j, from, input != nil)
	if err != nil {
		return nil, err
	}
	if cut != nil {
		from = cut.Step
	}
	p, err := v.planFork(j, from, input != nil, results)
	if err != nil {
		return nil, err
	}
	doc, err := v.forkDoc(j, p, results)
	if err != nil {
		return nil, err
	}
	if input != nil {
		doc.Input = input
	}
	o := j.Opts
	f = &Fork{Plan: rerunPlan(p.graph, p.history, p.actions), Options: &fsmpb.JobOptions{
		Partition: o.GetPartition(), Priority: o.GetPriority(), TimeoutMs: o.GetTimeoutMs(), Headers: o.GetHeaders(),
		Version: o.GetVersion(), Attributes: o.GetAttributes(), ForkOf: id[:], ForkStep: from, ForkTakes: len(doc.Steps) > 0,
		CallScope: o.GetCallScope(), ForkFrom: cut,
	}}
	v.checkFork(f, id, p, input, cut)
	if v.State.Version >= meta.VersionInheritSchedule {
		f.Options.Schedule, f.Options.TickMs, f.Options.NoDefaults = o.GetSchedule(), o.GetTickMs(), o.GetNoDefaults()
		f.Options.TickZone = o.GetTickZone()
	}
	for i := range f.Plan {
		if _, given := results[f.Plan[i].Name]; given {
			f.Plan[i].Why = "its result is given"
		} else if cut != nil && f.Plan[i].Name == cut.Step {
			f.Plan[i].Why = v.describeCut(j.Ref(uint32(i)), cut)
		}
	}
	g := p.pinnedGraph()
	if len(doc.Steps) == 0 {
		if g.Again != nil { // with continue-as-new, a pinned decision would apply to every later run too
			g = p.graph
		}
		f.Graph, f.Input = dag.Encode(g), doc.Input
		return f, nil
	}
	rest, err := g.Fork(p.reused, func(d dag.StepID) bool { return p.leftOut[d] }, o.GetForkTakes())
	if err != nil {
		return nil, refusal.New(refusal.CodeInvalid, "job %s: %v", id, err)
	}
	f.Graph = dag.Encode(rest)
	var all bytes.Buffer
	enc := json.NewEncoder(&all)
	enc.SetEscapeHTML(false) // keep the values as they were written
	err = enc.Encode(doc)
	f.Input = bytes.TrimSpace(all.Bytes())
	return f, err
}

// forkDoc collects the old job's input and the results that the fork reuses.
func (v View) forkDoc(j *job.Job, p *forkPlan, results map[string][]byte) (doc *forkDoc, err error) {
	b := &limitedBuffer{left: manage.MaxForkBytes}
	read := func(render func(io.Writer) error) ([]byte, error) {
		b.Buffer = bytes.Buffer{}
		err := render(b)
		return b.Bytes(), err
	}
	doc = &forkDoc{}
	if doc.Input, err = read(func(w io.Writer) error { return v.JobInput(w, j.ID) }); err == nil && j.Opts.GetForkTakes() {
		err = json.Unmarshal(doc.Input, doc)
	}
	if err != nil {
		return nil, err
	}
	if doc.Steps == nil {
		doc.Steps = make(map[string]json.RawMessage)
	}
	for i := range p.graph.Steps {
		s := &p.graph.Steps[i]
		if !p.reused(dag.StepID(i)) {
			continue
		}
		result, given := results[s.Name]
		if !given && s.Compensable() {
			err = v.mayReuse(j, s.Name)
		}
		if !given && err == nil {
			result, err = read(func(w io.Writer) error { return v.StepResult(w, j.ID, s.Name) })
		}
		if err != nil {
			return nil, err
		}
		doc.Steps[s.Name] = result
	}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if _, ok := doc.Steps[name]; !ok {
			return nil, noSuchStep(j.ID, name)
		}
		doc.Steps[name] = results[name] // the old job may itself be a fork that reused this result
	}
	return doc, nil
}

func noSuchStep(id record.JobID, name string) error {
	return refusal.New(refusal.CodeNotFound, "job %s has no step %.100q: `fanfold job show` lists them", id, name)
}

// mayReuse rejects reusing the result of a step that is being compensated, or still may be.
// Otherwise the new job could ship an order that the old one refunds.
func (v View) mayReuse(j *job.Job, step string) error {
	if !j.State.Ended() {
		return refusal.New(refusal.CodeConflict,
			"job %s has not ended, and compensates step %s if it fails: cancel it or wait for it first, or fork from an earlier step",
			j.ID, step)
	}
	switch u := job.ReadCompensation(v.Disk, j.ID); {
	case u == nil || (u.State != job.CompensationRunning && u.State != job.CompensationStuck):
	case u.Partial && j.State == record.JobSuccess && !u.Requested: // only race losers are affected
	case u.State == job.CompensationRunning:
		return refusal.New(refusal.CodeConflict, "job %s is compensating step %s of job %s: fork when it has finished", u.By, step, j.ID)
	case u.By.IsZero() || v.Disk.Get(record.KeyJob(u.By)) == nil: // there is no compensation job to retry
		return refusal.New(refusal.CodeConflict,
			"step %s of job %s could not be compensated: %s. Fork from an earlier step, or give its result",
			step, j.ID, u.Why)
	default:
		return refusal.New(refusal.CodeConflict,
			"step %s of job %s was not compensated: retry the compensation job %s first",
			step, j.ID, u.By)
	}
	parent, ok := record.JobIDOf(j.Opts.Parent)
	if !ok || j.State != record.JobSuccess {
		return nil
	}
	p := job.ReadJob(v.Disk, parent)
	at := record.TaskRef{Job: parent, Step: j.Opts.ParentStep, Shard: j.Opts.ParentItem}
	if p == nil || !bytes.Equal(v.Disk.Get(record.KeyChild(at)), j.ID[:]) {
		return nil
	}
	if s := v.StoredGraph(p.Graph).Step(dag.StepID(j.Opts.ParentStep)); s.Compensable() {
		return v.mayReuse(p, s.Name)
	}
	return nil
}

// limitedBuffer is a buffer that fails once more than left bytes have been written to it.
type limitedBuffer struct {
	bytes.Buffer
	left int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.left -= len(p)
	if b.left < 0 {
		return 0, refusal.New(refusal.CodeTooLarge,
			"a fork takes over at most %d MiB of input and results: fork from an earlier step, or have tasks return references to large values",
			manage.MaxForkBytes>>20)
	}
	return b.Buffer.Write(p)
}
