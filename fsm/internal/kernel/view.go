package kernel

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// View is a snapshot of the state at one index, so its reads are consistent with each other. Close
// it soon, because it keeps the store from reclaiming space. Any goroutine may use it, but only one
// at a time.
type View struct {
	Machine  *Machine
	snapshot store.Snapshot
	Disk     job.Committed
	State    meta.State
}

// View commits the buffered changes and opens a view of the state. If the machine is closed, or
// closes later, the view's reads fail with pebble.ErrClosed.
func (m *Machine) View() *View {
	m.Settle()
	snapshot, err := m.Store.Snapshot()
	v := &View{Machine: m, snapshot: snapshot, Disk: job.Committed{Store: snapshot.Reader}}
	if err != nil {
		return v
	}
	if b := snapshot.Uninterrupted().Get(record.KeyState()); b != nil {
		v.State = meta.DecodeState(b)
	}
	return v
}

// Close releases the view.
func (v *View) Close() error { return v.snapshot.Close() }

// Index returns the log index of the view.
func (v *View) Index() uint64 { return v.State.Index }

// NowMS returns the elapsed time at the view's index, in unix milliseconds. Most timers use this
// clock; see txn/timers.go.
func (v *View) NowMS() int64 { return v.State.NowMS }

// WallMS returns the wall time at the view's index, in unix milliseconds. Times that are shown to
// users are converted to this clock.
func (v *View) WallMS() int64 { return v.State.Wall() }

// Counters returns the cluster's counters at the view's index.
func (v *View) Counters() meta.Counters { return v.State.Counters }

// ClusterID returns the cluster's ID in hex, or "" before it has one.
func (v *View) ClusterID() string {
	if v.State.Cluster == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(v.State.Cluster[:])
}

// NextDueMS returns when the earliest timer is due, on the clock of NowMS, or 0 if there is none.
func (v *View) NextDueMS() (due int64) {
	var closed error
	defer record.Catch(&closed)
	first := func(tag byte) (due int64) {
		for k := range v.Disk.ScanTag(tag) {
			due, _, _ = record.ParseTimer(k)
			break
		}
		return due
	}
	due = meta.Earliest(first(record.TagTimer), v.State.Elapsed(first(record.TagWall)))
	if !v.State.DiskPaused() {
		for range v.Disk.ScanTag(record.TagHeld) {
			return meta.Earliest(due, max(1, v.State.NowMS))
		}
	}
	return due
}

// StoredGraph returns the graph with the given hash, which must exist.
func (v *View) StoredGraph(h record.GraphHash) *dag.Graph { return v.Machine.Graphs.Get(v.Disk, h) }

// Incidents returns the internal errors up to the view's index.
func (v *View) Incidents() (all txn.Incidents, err error) {
	defer record.Catch(&err)
	all = txn.DecodeIncidents(v.Disk.Get(txn.KeyIncidents()))
	all.Total[txn.ActionRetried] = v.Machine.retried.Load()
	return all, nil
}

// JobOfKey returns the ID of the job that an idempotency key refers to. That job may have been
// purged.
func (v *View) JobOfKey(namespace, key string) (id record.JobID, ok bool) {
	if b := v.Disk.Get(record.KeyUserKey(submit.KeyHash(namespace, key))); b != nil {
		return submit.DecodeKey(b).Job, true
	}
	return id, false
}

// Shown returns the views that a job has published, sorted by name. It is unrelated to State.Shown,
// which converts a time.
func (v *View) Shown(id record.JobID) (all []worker.PublishedView, err error) {
	defer record.Catch(&err)
	low := record.KeyData(id, record.PartShown)
	v.Disk.Scan(low, record.PrefixEnd(low), func(k, b []byte) bool {
		d := record.NewDecoder("view", b)
		all = append(all, worker.PublishedView{Name: string(k[len(low):]), AtMS: v.State.Shown(d.Int()), Doc: bytes.Clone(d.Bytes())})
		d.End()
		return true
	})
	return all, nil
}

// LaneKind is txn.LaneKind for a job that was read from the view: it combines kind with the ID of
// the job's pinned version.
func (v *View) LaneKind(j *job.Job, kind uint32) uint32 {
	if j.Opts.GetVersion() == "" {
		return kind
	}
	for k, b := range v.Disk.ScanTag(record.TagBound) {
		id := record.BigEndian.Uint32(k[1:])
		if o := dispatch.DecodePinnedVersion(id, b); o.Namespace == j.Namespace && o.Name == j.Opts.GetVersion() {
			kind |= id << dispatch.KindBits
			break
		}
	}
	return kind
}

// WhySkipped explains why a step was skipped. It returns "" if the job ended before the step could
// start.
func (v *View) WhySkipped(j *job.Job, i uint32) string {
	s := j.Plan.Steps[i].Step
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	if r := j.Plan.Graph.RaceOf(dag.StepID(i)); r != dag.NoStep && (j.FailureTolerated(i) || j.LostRace(i)) {
		name := j.Plan.Graph.Step(r).Name
		if j.FailureTolerated(i) {
			return "it failed, and step " + name + " did not need its result"
		}
		return "step " + name + " finished without its result"
	}
	for _, d := range j.Plan.Graph.Dependencies(dag.StepID(i)) {
		if !job.IsDone(j.Steps[d].State) {
			return ""
		}
	}
	for c := range s.When {
		w := s.When[c]
		if value := j.FrozenValue(v.Disk, job.DecisionKey(&w)); value != nil {
			if holds, err := job.WithValue(&w, value).Holds(job.Source{}); err == nil && !holds {
				w.Not = !w.Not
				return w.String() + " (decided before the input was changed)"
			}
			continue
		}
		if holds, err := w.Holds(job.Source{InlineValues: j.InlineValues, R: v.Disk, ID: j.ID, Graph: j.Plan.Graph}); err == nil &&
			!holds && !w.Of.Lacks(skipped) {
			w.Not = !w.Not
			return w.String()
		}
	}
	if s.Input.Lacks(skipped) {
		return "its input is of a step that was skipped"
	}
	return ""
}

// DumpControls writes the settings of the cluster and of each queue to b, for a dump of the state.
func (v *View) DumpControls(b *strings.Builder, queues map[uint32]*dispatch.Queue) {
	for k, val := range v.Disk.ScanTag(record.TagControl) {
		c, name := dispatch.DecodeQueueSettings(bytes.Clone(val)), "of the cluster"
		if q := queues[record.BigEndian.Uint32(k[1:])]; q != nil {
			name = "queue " + q.Name
			fmt.Fprintf(b, "jobs %s unfinished %v", name, q.Live)
			for i, s := range dispatch.EndedStates {
				fmt.Fprintf(b, " %s %v", s, q.Ended[i])
			}
			b.WriteByte('\n')
		}
		fmt.Fprintf(b, "control %s draining %v budget %v", name, c.Draining, c.Budget)
		for i, s := range dispatch.EndedStates {
			if k := &c.Keep[i]; k.AgeMS > 0 || k.Bounded() {
				fmt.Fprintf(b, " %s age %d count %d bytes %d listed %v due %d", s, k.AgeMS, k.Count, k.Bytes, k.Listed, k.Due)
			}
		}
		fmt.Fprintf(b, " purge to %d, %d purged\n", c.PurgeSeq, c.Purged)
	}
}
