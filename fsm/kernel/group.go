package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// GroupShard is the shard of a runnable key that stands for a whole group: the next shard of a map,
// or the next leaf node of a fold, whichever its cursor names.
const GroupShard = ^uint64(0)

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
	cursor []uint64 // position of next in the input list
	Ok     uint64   // tasks that succeeded
	Dead   uint64   // shards that are dead, or discarded
	Live   uint32   // tasks PENDING, STARTED or RETRY that have records
	Held   uint32   // of these, STARTED
	Retry  uint32   // of these, RETRY
	Crash  uint32
	Queued bool   // the group itself is in its lane
	Seq    uint64 // its place there
	Part   uint64 // queued: its partition; 0 = ""
	dirty  bool

	Discarded uint64 // of the dead

	again // of a map that runs all (run_all.go)
	watch // of a map that has slow items copied
	tuned // of a map that was changed since it began
	stopped
}

// stopped says why a group ended early, from VersionRerun.
type stopped struct {
	fatal   uint64 // 1 + the shard whose death failed the step; 0: none did
	skipped bool   // the job continued without the step
}

// watch is what is known of how long items take (copies.go).
type watch struct {
	lookMS  int64  // when slow ones are looked for, unix ms; 0: not yet, or no more
	spentMS uint64 // by the attempts that succeeded
}

func (g *Group) encode() []byte {
	e := record.NewEncoder(64)
	e.Uint(g.Total)
	e.Uint(g.Next)
	e.Uint(g.Limit)
	e.Uints(g.cursor)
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
	early := g.stopped != stopped{}
	changed := early || g.tuned != tuned{}
	later := changed || g.watch != watch{}
	g.again.encode(&e, later)
	if later {
		e.Int(g.lookMS)
		e.Uint(g.spentMS)
	}
	if changed {
		e.Uint(uint64(g.parallel))
		e.Uint(g.budget)
	}
	if early {
		e.Uint(g.fatal)
		e.Bool(g.skipped)
	}
	return e
}

func DecodeGroup(b []byte) *Group {
	d := record.NewDecoder("group", b)
	g := new(Group)
	g.Total = d.Uint()
	g.Next = d.Uint()
	g.Limit = d.Uint()
	g.cursor = d.Uints()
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
	g.again.decode(d)
	if len(d.B) > 0 && !d.Bad {
		g.lookMS, g.spentMS = d.Int(), d.Uint()
	}
	if len(d.B) > 0 && !d.Bad {
		g.parallel, g.budget = d.U32(), d.Uint()
	}
	if len(d.B) > 0 && !d.Bad {
		g.fatal, g.skipped = d.Uint(), d.Bool()
	}
	d.End()
	return g
}

// Tree is the shape of a fold over the group's leaves.
func (g *Group) Tree(o *dag.Options) dag.Tree {
	return dag.Tree{Leaves: g.Total, FanIn: o.FanIn} // 0 is the default
}

// Waiting is how many shards the cursor has still to make, and how many a retry has still to run again.
func (g *Group) Waiting() uint64 { return g.Limit - g.Next + g.Left }
