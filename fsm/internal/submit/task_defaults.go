package submit

import (
	"bytes"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The task defaults that workers have announced are written into the graph of each new job, so
// later announcements do not affect it. Every job is created by SubmitJob, so this also covers
// schedules, webhooks, callbacks and child jobs.

// optionTimeout is the field number of JobOptions.timeout_ms.
const optionTimeout protowire.Number = 12

// resolveDefaults returns what the defaults change in a submission, or nil if they change nothing.
func resolveDefaults(t *txn.Tx, namespace string, hash record.GraphHash, g *dag.Graph, opts *fsmpb.JobOptions) *txn.ResolvedDefaults {
	m := t.Env
	d := m.Declarations()
	if !d.Any() {
		return nil
	}
	key := txn.DefaultsKey{Graph: hash, Namespace: namespace, Unset: strings.Join(opts.NoDefaults, " ")}
	r := m.LastDefaults
	if r == nil || r.Key != key {
		r = m.Defaults.Get(key)
	}
	if r == nil || r.Declarations != d {
		key.Namespace = strings.Clone(namespace) // namespace may point into the log entry
		r = newResolvedDefaults(key, d, g, opts.NoDefaults)
		size := 256
		if r.Graph != nil {
			size += txn.GraphBytes(r.Graph, r.Encoded)
		}
		m.Defaults.Put(key, r, size)
	}
	m.LastDefaults = r
	if r.Graph == nil && r.JobTimeoutMS == 0 {
		return nil
	}
	return r
}

func newResolvedDefaults(key txn.DefaultsKey, d *txn.Declarations, g *dag.Graph, unset []string) *txn.ResolvedDefaults {
	r, declared := &txn.ResolvedDefaults{Key: key, Declarations: d}, d.ForQueues(key.Namespace)
	if encoded := g.WithQueueDefaults(declared, unset); encoded != nil {
		// Decode fails only if the defaults push the graph over its size limit. It then runs as submitted.
		if filled, err := dag.Decode(encoded); err == nil {
			r.Graph, r.Encoded, r.Hash = filled, encoded, job.GraphHashOf(encoded)
		}
	}
	if job.IsSingleTask(g) && g.Name == g.Step(0).Task {
		o, _ := declared(g.Name, g.Step(0).Options.Queue)
		r.JobTimeoutMS = o.JobTimeoutMS
	}
	return r
}

// withJobTimeout adds the task's declared job timeout to options that have none.
func withJobTimeout(r *txn.ResolvedDefaults, raw []byte, opts *fsmpb.JobOptions) ([]byte, *fsmpb.JobOptions) {
	if r.JobTimeoutMS == 0 || opts.TimeoutMs != 0 {
		return raw, opts
	}
	raw = protowire.AppendVarint(protowire.AppendTag(bytes.Clone(raw), optionTimeout, protowire.VarintType), uint64(r.JobTimeoutMS))
	opts, err := job.ParseOptions(raw)
	record.Must(err)
	return raw, opts
}

// lacksDefaults returns job.Step.LacksDefaults for a new job.
func lacksDefaults(t *txn.Tx, j *job.Job, step uint32) bool {
	sp := &j.Plan.Steps[step]
	if !t.Since(meta.VersionLateDefaults) || sp.Step.Waits() {
		return false
	}
	k := t.Env.Names.Kinds[sp.Kind]
	return k.SessionCount() == 0 && k.Defaults == nil && k.Scoped == nil
}

// ApplyLateDefaults is called before a task of a step is leased. If the job is older than the task's
// first worker, the step gets its defaults now: an at-most-once task would otherwise run twice. It
// stays in its queue, and a function's first write declares it (package journal).
func ApplyLateDefaults(t *txn.Tx, j *job.Job, step uint32) {
	if !j.Steps[step].LacksDefaults {
		return
	}
	j.Steps[step].LacksDefaults = false
	j.Touch(step)
	g := j.Plan.Graph
	r := resolveDefaults(t, j.Namespace, j.Graph, g, j.Opts)
	if r == nil || r.Graph == nil {
		return
	}
	old := &g.Steps[step].Options
	o := r.Graph.Steps[step].Options
	o.Queue = old.Queue
	o.Priority = old.Priority
	o.QueueWaitMS = old.QueueWaitMS
	o.PartitionBy = old.PartitionBy
	o.PartitionAs = old.PartitionAs
	o.Durable = old.Durable
	changed := &dag.Graph{Name: g.Name, Steps: slices.Clone(g.Steps), Output: g.Output, Again: g.Again}
	changed.Steps[step].Options = o
	encoded := dag.Encode(changed)
	t.Spend(len(encoded) / txn.PickBytesPerCost)
	if _, err := t.Graph(job.GraphHashOf(encoded), encoded); err == nil { // as in newResolvedDefaults
		countForPrefetch(t, j, step, -1)
		t.ReplaceGraph(j, encoded)
		j.NoPrefetch = j.Plan.HasCrashLimitOne
		countForPrefetch(t, j, step, 1)
	}
}

// countForPrefetch accounts for the one entry that a step has in its lane before its first lease.
func countForPrefetch(t *txn.Tx, j *job.Job, step uint32, delta int64) {
	if sp := &j.Plan.Steps[step]; j.MustStartAtGrant(sp) {
		t.Env.CountForPrefetch(t.Env.Names.Queues[sp.Queue], sp.Kind, true, delta)
	}
}
