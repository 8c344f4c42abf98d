package job

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Group is a map or fold step as one object. A fan-out to a million items costs one record: shards
// get records of their own only while they are leased, wait for a retry, or are dead, and never more
// than MaxParallel at once.
//
// The naive way, a task record for each item, makes a large fan-out as dear as its every item.
// A bitmap of finished shards is not needed either (docs/decisions/0004-maps-without-bitmap.md): a
// shard below next is done exactly when its result key exists, and that key is written anyway.
type Group struct {
	Total  uint64   // shards of a map; leaves of a fold
	Next   uint64   // the first shard (map) or leaf node (fold over a stored list) not made yet
	Limit  uint64   // how many the cursor goes over: total of a map, leaf nodes of a fold, 0 when it streams
	Cursor []uint64 // position of next in the input list
	Ok     uint64   // tasks that succeeded
	Dead   uint64   // shards that are dead, or discarded
	Live   uint32   // tasks PENDING, STARTED or RETRY that have records
	Held   uint32   // of these, STARTED
	Retry  uint32   // of these, RETRY
	Crash  uint32
	Queued bool   // the group itself is in its lane
	Seq    uint64 // its place there
	Part   uint64 // queued: its partition; 0 = ""
	Dirty  bool

	Discarded uint64 // of the dead

	ItemRetries // of a map that runs all (workflow/map_run_all.go)
	speculation // of a map that has slow items copied
	Overrides   // of a map that was changed since it began
	EarlyEnd
}

// EarlyEnd says why a group ended early, from VersionRerun.
type EarlyEnd struct {
	Fatal   uint64 // 1 + the shard whose death failed the step; 0: none did
	Skipped bool   // the job continued without the step
}

// speculation is what is known of how long items take (worker/speculative.go).
type speculation struct {
	SpeculateAtMS int64  // when slow ones are looked for, unix ms; 0: not yet, or no more
	SuccessMS     uint64 // by the attempts that succeeded
}

// Overrides is what was changed of a map since it began.
type Overrides struct {
	Parallel        uint32 // in place of its MaxParallel; 0: that counts
	ToleratePlusOne uint64 // in place of its Tolerate, plus one; 0: that counts
}

// ItemRetries is what the group of such a map has beside the others'.
type ItemRetries struct {
	Left     uint64      // items that ended without a result, and run again
	From     uint64      // the first shard that may be one, 0 if left is. All records from here on are of these items
	Failures []ItemError // of the dead ones, in the order of their first

	Page []uint64 // the next of them, not stored
}

// ItemError counts the items that died of one error.
type ItemError struct {
	Fingerprint uint64 // fingerprint
	Shard       uint64 // the first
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
	if len(d.B) > 0 && !d.Bad {
		g.SpeculateAtMS, g.SuccessMS = d.Int(), d.Uint()
	}
	if len(d.B) > 0 && !d.Bad {
		g.Parallel, g.ToleratePlusOne = d.U32(), d.Uint()
	}
	if len(d.B) > 0 && !d.Bad {
		g.Fatal, g.Skipped = d.Uint(), d.Bool()
	}
	d.End()
	return g
}

// encode writes nothing for all other groups, whose records stay as they have always been, unless something follows.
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
	if len(d.B) == 0 {
		return
	}
	a.Left, a.From = d.Uint(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		a.Failures = append(a.Failures, ItemError{Fingerprint: d.Uint(), Shard: d.Uint(), N: d.Uint()})
	}
}

// Tree is the shape of a fold over the group's leaves.
func (g *Group) Tree(o *dag.Options) dag.Tree {
	return dag.Tree{Leaves: g.Total, FanIn: o.FanIn} // 0 is the default
}

// Waiting is how many shards the cursor has still to make, and how many a retry has still to run again.
func (g *Group) Waiting() uint64 { return g.Limit - g.Next + g.Left }

// MaxParallel is how many tasks of the group may be live.
func (g *Group) MaxParallel(sp *StepPlan) uint32 { return cmp.Or(g.Parallel, sp.Opts.MaxParallel) }

// Tolerate is how many items may die without failing the job.
func (g *Group) Tolerate(sp *StepPlan) uint64 {
	if g.ToleratePlusOne > 0 {
		return g.ToleratePlusOne - 1
	}
	return sp.Opts.TolerateOf(g.Total)
}

// A map may be done before all of its items are (dag.Options.Need, NeedMilli). What runs then is withdrawn, as steps are that nobody needs any
// more (race.go), and keeps its record, CANCELED, by which it is undone if the job fails later. What has not begun has no record to remove.
// Folds over such a map begin when it is done: their trees need to know how many leaves there are.

// HasEnough reports whether a map that may end early has the results that end it.
func (sp *StepPlan) HasEnough(g *Group) bool {
	return sp.Step.Kind == dag.StepMap && sp.Opts.Partial() && g.Ok >= sp.Opts.EnoughOf(g.Total)
}

// ToleratesDeadItem reports whether a map can do without one more item.
func (sp *StepPlan) ToleratesDeadItem(g *Group) bool {
	if sp.Opts.Partial() {
		return g.Dead+sp.Opts.EnoughOf(g.Total) < g.Total
	}
	return g.Dead-g.Discarded < g.Tolerate(sp)
}
