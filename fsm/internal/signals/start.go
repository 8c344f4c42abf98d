package signals

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Signal-with-start: a signal may be the first event for its job, such as the first change to a
// shopping cart. Such a signal carries a submission, which creates the job unless one already holds
// the unique key. With two separate commands, the signal would be lost if the sender crashed or the
// job ended between them.

// signalWithStart submits the signal's job unless it exists, and sends the signal to it.
func signalWithStart(t *txn.Tx, c *fsmpb.SendSignal, key string, l *bufferedSignal, from txn.Origin) txn.Answer {
	to, opts, r := checkStart(t, c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	var sinceMS int64
	if to == string(c.Start.Job) && t.Since(meta.VersionSignalBuffers) {
		if j := t.Job(record.JobID(c.Start.Job)); j != nil {
			sinceMS = j.CreatedMS
		}
	}
	h := dedupHash(c.Namespace, c.Name, to, key)
	o, isRepeated := repeated(t, key, h, sinceMS)
	if isRepeated && !replacesSetAside(t, c, h, o, func() *job.Job { return t.Job(o.job) }) {
		return txn.Answer{Job: o.job, Existing: true}
	}
	a := submit.SubmitJob(t, c.Start, from)
	if a.Refusal != nil {
		return a
	}
	j := t.Job(a.Job)
	if j == nil || (t.Since(meta.VersionSignalBuffers) && j.Namespace != c.Namespace) {
		return txn.Reject(refusal.CodeConflict,
			"job %s, which has the idempotency key %q, has ended and was purged: it takes no signals any more",
			a.Job, c.Start.Key)
	}
	if !t.Since(meta.VersionSignalBuffers) {
		r = toJobV4(t, j, l, key, h).Refusal
	} else {
		r = acceptWithSubmission(t, j, l, c.Start, opts, !a.Existing)
		if r == nil {
			remember(t, key, h)
		}
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if key != "" {
		o := dedupRecord{until: t.Now + keptMS, job: j.ID}
		if t.Since(meta.VersionSignalBuffers) {
			o.namespace = c.Namespace
		}
		t.Set(keyDedup(h), o.encode())
	}
	a.State = j.State
	// for a message, Existing means a duplicate message, not an existing job
	a.Existing = a.Existing && from != txn.FromWebhook
	return a
}

// acceptWithSubmission gives a job a signal that came with a submission. The flag created says
// whether that submission created the job.
func acceptWithSubmission(
	t *txn.Tx, j *job.Job, l *bufferedSignal, c *fsmpb.SubmitJob, opts *fsmpb.JobOptions, created bool,
) *refusal.Refusal {
	entity := opts.Unique != nil && j.Opts.Unique != nil
	if r := accept(t, j, l, entity || created); r != nil {
		return r
	}
	if entity {
		keepSubmission(t, j, c, opts)
	}
	if entity && created {
		in := loadInbox(t, j)
		in.inherited = 1
		saveInbox(t, j, in)
	}
	deliverBuffered(t, j)
	return nil
}

// checkStart validates the submission that comes with a signal. The first result identifies the job
// for deduplication: by its unique key, its idempotency key, or else its ID.
func checkStart(t *txn.Tx, c *fsmpb.SendSignal) (to string, opts *fsmpb.JobOptions, r *refusal.Refusal) {
	s := c.Start
	if _, ok := record.JobIDOf(s.Job); !ok || s.Namespace != c.Namespace {
		return to, nil, refusal.New(refusal.CodeInvalid, "a job that a signal starts needs an id, and must be in the signal's namespace")
	}
	graph, err := t.Graph(t.Env.GraphHash(s.Graph), s.Graph)
	if err != nil {
		return to, nil, refusal.New(refusal.CodeInvalid, "the graph cannot be used: %v", err)
	}
	if !hasWait(graph, c.Name) && !declaresFunction(t, c.Namespace, graph) {
		return to, nil, refusal.New(refusal.CodeConflict, "the workflow %s waits for no signal %s", graph.Name, c.Name)
	}
	opts, err = job.ParseOptions(s.Options)
	if err != nil {
		return to, nil, refusal.New(refusal.CodeInvalid, "the options cannot be read: %v", err)
	}
	to = string(s.Job)
	u := opts.Unique
	switch {
	case u != nil && (u.Mode != fsmpb.Unique_UNIQUE || u.Scope == fsmpb.Unique_UNTIL_START || u.OnConflict != fsmpb.Unique_EXISTING):
		return to, nil, refusal.New(refusal.CodeInvalid,
			"a submission with a signal supports only the default unique mode, scope and conflict policy")
	case u != nil:
		to = "unique " + graph.Name + " " + u.Key
	case s.Key != "":
		to = "key " + s.Key
	}
	return to, opts, nil
}
