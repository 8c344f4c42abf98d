package job

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Group is the state of a map or fold step. Its tasks, called shards, are created one by one at a
// cursor, so a fan-out to a million items starts as a single record. A shard has its own record
// only while it is live (at most MaxParallel at a time), or after it has ended without a result.
//
// A task record for every item would make starting a fan-out cost time in proportion to its size. A
// bitmap of finished shards is not needed either (docs/decisions/map-completion.md): a
// shard below Next is done exactly when its result key exists, and that key is written anyway.
type Group struct {
	Total  uint64   // items of a map; leaves of a fold
	Next   uint64   // the next item, or leaf node of a fold over a stored list, to create
	Limit  uint64   // where Next stops: items of a map, leaf nodes of a fold, 0 for a streaming fold
	Cursor []uint64 // position of Next in the input list
	Ok     uint64   // tasks that succeeded
	Dead   uint64   // shards that are dead or discarded
	Live   uint32   // task records that are PENDING, STARTED or RETRY
	Held   uint32   // the live tasks that are STARTED
	Retry  uint32   // the live tasks that are RETRY
	Crash  uint32   // attempts that lost their worker
	Queued bool     // the group has an entry in its lane (meta.GroupShard)
	Seq    uint64   // the sequence number of that entry
	Part   uint64   // the partition ID of that entry; 0: no fairness key
	Dirty  bool

	Discarded uint64 // the dead shards that were discarded

	ItemRetries // for a map with RunAll (workflow/map_run_all.go)
	speculation // for a map with speculative execution
	Overrides   // for a map that an operator has changed
	EarlyEnd
}

// EarlyEnd records why a group ended early. It is set from VersionRerun on.
type EarlyEnd struct {
	Fatal   uint64 // 1 + the shard whose failure failed the step; 0: none did
	Skipped bool   // the job continued without the step
}

// speculation is the timing that speculative execution needs (worker/speculative.go).
type speculation struct {
	SpeculateAtMS int64  // when to look for slow items next, unix ms; 0: no timer is set
	SuccessMS     uint64 // total duration of the successful attempts
}

// Overrides holds the options that were changed on a map after it started.
type Overrides struct {
	Parallel        uint32 // replaces MaxParallel; 0: no override
	ToleratePlusOne uint64 // replaces Tolerate, plus one; 0: no override
}

// ItemRetries tracks the failed items of a map with RunAll, and their rerun after a retry of the
// job.
type ItemRetries struct {
	Left     uint64      // items that ended without a result and have yet to run again
	From     uint64      // all task records from this shard on are such items; 0 if Left is 0
	Failures []ItemError // errors of the dead items, in order of first occurrence

	NextShards []uint64 // the next shards to run again; a cache, not stored
}

// ItemError counts the items that failed with errors of one fingerprint.
type ItemError struct {
	Fingerprint uint64
	Shard       uint64 // the first item that failed this way
	N           uint64
}

func (g *Group) Encode() []byte {
	e := record.NewEncoder(64)
	e.Uint(g.Total)
	e.Uint(g.Next)
	e.Uint(g.Limit)
	e.Uints(g.Cursor)
	e.Uint(g.Ok)
	e.Uint(g.Dead)
	e.Uint(uint64(g.Live))
	e.Uint(uint64(g.Held))
	e.Uint(uint64(g.Retry))
	e.Uint(uint64(g.Crash))
	e.Bool(g.Queued)
	e.Uint(g.Seq)
	e.Uint(g.Part)
	e.Uint(g.Discarded)
	early := g.EarlyEnd != EarlyEnd{}
	changed := early || g.Overrides != Overrides{}
	later := changed || g.speculation != speculation{}
	g.ItemRetries.encode(&e, later)
	if later {
		e.Int(g.SpeculateAtMS)
		e.Uint(g.SuccessMS)
	}
	if changed {
		e.Uint(uint64(g.Parallel))
		e.Uint(g.ToleratePlusOne)
	}
	if early {
		e.Uint(g.Fatal)
		e.Bool(g.Skipped)
	}
	return e
}

func DecodeGroup(b []byte) *Group {
	d := record.NewDecoder("group", b)
	g := new(Group)
	g.Total = d.Uint()
	g.Next = d.Uint()
	g.Limit = d.Uint()
	g.Cursor = d.Uints()
	g.Ok = d.Uint()
	g.Dead = d.Uint()
	g.Live = d.U32()
	g.Held = d.U32()
	g.Retry = d.U32()
	g.Crash = d.U32()
	g.Queued = d.Bool()
	g.Seq = d.Uint()
	g.Part = d.Uint()
	g.Discarded = d.Uint()
	g.ItemRetries.decode(d)
	if len(d.Rest) > 0 && !d.Bad {
		g.SpeculateAtMS, g.SuccessMS = d.Int(), d.Uint()
	}
	if len(d.Rest) > 0 && !d.Bad {
		g.Parallel, g.ToleratePlusOne = d.U32(), d.Uint()
	}
	if len(d.Rest) > 0 && !d.Bad {
		g.Fatal, g.Skipped = d.Uint(), d.Bool()
	}
	d.End()
	return g
}

// encode omits empty ItemRetries, which keeps the records of other groups unchanged, unless further
// optional fields follow.
func (a *ItemRetries) encode(e *record.Encoder, follows bool) {
	if a.Left == 0 && len(a.Failures) == 0 && !follows {
		return
	}
	e.Uint(a.Left)
	e.Uint(a.From)
	e.Uint(uint64(len(a.Failures)))
	for _, f := range a.Failures {
		e.Uint(f.Fingerprint)
		e.Uint(f.Shard)
		e.Uint(f.N)
	}
}

func (a *ItemRetries) decode(d *record.Decoder) {
	if len(d.Rest) == 0 {
		return
	}
	a.Left, a.From = d.Uint(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		a.Failures = append(a.Failures, ItemError{Fingerprint: d.Uint(), Shard: d.Uint(), N: d.Uint()})
	}
}

// Tree returns the shape of a fold over the group's leaves.
func (g *Group) Tree(o *dag.Options) dag.Tree {
	return dag.Tree{Leaves: g.Total, FanIn: o.FanIn} // FanIn 0 means the default
}

// Waiting returns the number of shards that the group has yet to create, or to run again after a
// retry.
func (g *Group) Waiting() uint64 { return g.Limit - g.Next + g.Left }

// MaxParallel returns how many tasks of the group may be live at a time.
func (g *Group) MaxParallel(sp *StepPlan) uint32 { return cmp.Or(g.Parallel, sp.Opts.MaxParallel) }

// Tolerate returns how many items may fail without failing the job.
func (g *Group) Tolerate(sp *StepPlan) uint64 {
	if g.ToleratePlusOne > 0 {
		return g.ToleratePlusOne - 1
	}
	return sp.Opts.TolerateOf(g.Total)
}

// A map may finish before all of its items have (dag.Options.Need and NeedMilli). Items that are
// still running are then revoked, like the losers of a race. They keep their records, as CANCELED,
// so that they can be compensated if the job fails later. Items that never started have no records.
// A fold over such a map starts only when the map has finished, because the shape of its tree
// depends on the number of leaves.

// HasEnough reports whether a map that may finish early has enough results to do so.
func (sp *StepPlan) HasEnough(g *Group) bool {
	return sp.Step.Kind == dag.StepMap && sp.Opts.Partial() && g.Ok >= sp.Opts.EnoughOf(g.Total)
}

// ToleratesDeadItem reports whether a map can still succeed if one more item fails.
func (sp *StepPlan) ToleratesDeadItem(g *Group) bool {
	if sp.Opts.Partial() {
		return g.Dead+sp.Opts.EnoughOf(g.Total) < g.Total
	}
	return g.Dead-g.Discarded < g.Tolerate(sp)
}
