package worker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Granter implements dispatch.Granter, where its methods are documented. It leases the tasks that
// the dispatcher chooses.
type Granter struct{ *txn.Tx }

// maxGrants limits the grants of one entry. The rest follow in the next.
const maxGrants = 2000

// fleetGrants is the room that a busy entry reserves for grants, even if its first worker has few
// slots.
const fleetGrants = 64

func (t Granter) AtGrantLimit() bool {
	return t.GrantCount() >= maxGrants || t.Spent() || t.Recovery.StopsGrants(t.GrantCount())
}

func (t Granter) Grant(from *dispatch.Lane, head headcache.Item, g *dispatch.SlotGroup) {
	j := t.EnterGrant(from, head)
	submit.ApplyLateDefaults(t.Tx, j, head.Ref.Step)
	grantTask(t.Tx, j, from, head, g)
	t.LeaveGrant()
}

func (t Granter) GrantSome(q *dispatch.Queue, from *dispatch.Lane, head headcache.Item, g *dispatch.SlotGroup) {
	j := t.EnterGrant(from, head)
	submit.ApplyLateDefaults(t.Tx, j, head.Ref.Step)
	if !grantRange(t.Tx, q, j, head, g) {
		grantTask(t.Tx, j, from, head, g)
	}
	t.LeaveGrant()
}

func (t Granter) BeginChoice(q *dispatch.Queue) {
	t.Enter(txn.Site{Phase: txn.PhaseChoose, N: uint64(q.ID)})
}

func (t Granter) EndChoice() { t.Op.Site = txn.Site{} }

func (t Granter) UpcomingFence() record.Fence {
	return record.Fence{Index: t.Index, Pos: t.NextFencePos}
}

func (t Granter) SuspectAt(from *dispatch.Lane, head headcache.Item) isolation.Suspect {
	tk := t.Task(t.EnterGrant(from, head), head.Ref)
	t.Op.Site = txn.Site{}
	return isolation.Suspect{LengthMS: tk.Suspicion.TrialMS(), Size: tk.Trial.Size(), Repeat: tk.Trial == job.TrialRepeat}
}

func (t Granter) ReadLane(l *dispatch.Lane, after headcache.Item, n int) (items []headcache.Item) {
	at := l.Place(after.Minor)
	low := append(at.Key(after.Ref.Shard), 0)
	t.AscendUncharged(low, record.PrefixEnd(record.KeyLane(at.Queue, at.Kind, at.Part, at.Priority)), n, func(k, v []byte) {
		ref, _ := record.ParseRef(v)
		items = append(items, headcache.Item{Major: uint64(at.Priority), Minor: record.ParseRunnable(k).Seq, Ref: ref})
	})
	lease.Preload(t.Tx, items)
	return items
}

func (t Granter) ReadKept(l *dispatch.Lane, after headcache.Item, n int) (items []headcache.Item) {
	at := l.Place(0)
	low := append(dispatch.AppendKeptItem(at.KeptPrefix(), after), 0)
	t.AscendUncharged(low, record.PrefixEnd(at.KeptPrefix()), n, func(k, v []byte) {
		items = append(items, dispatch.ParseKeptItem(k, v))
	})
	lease.Preload(t.Tx, items)
	return items
}

// grantTask leases the task at the head of a lane to a slot of g, and adds the grant to the entry's
// result. If the head is a group, it leases the group's next task.
func grantTask(t *txn.Tx, j *job.Job, from *dispatch.Lane, head headcache.Item, g *dispatch.SlotGroup) {
	t.Spend(txn.GrantCost)
	ref := head.Ref
	sp := &j.Plan.Steps[ref.Step]
	var tk *job.Task
	var input []byte
	var journal *job.Journal
	created := false
	if ref.Shard == meta.GroupShard {
		if g := t.Group(j, ref.Step); g.Left > 0 {
			ref, tk = workflow.NextRetriedItem(t, j, ref.Step, g)
		} else {
			ref, tk, input, created = workflow.NextShard(t, j, ref.Step, g)
			if !created {
				return
			}
		}
		lease.AddPending(t, j, sp, -1)
		g = t.Env.TakeTurn(from, g, 0)
	} else {
		tk = t.Task(j, ref)
		var waitMS int64
		var placement job.Placement
		if sp.Opts.Durable {
			journal = job.ReadJournal(t, ref)
		}
		switch {
		case tk.AwaitsTrial():
		case journal != nil && len(journal.Discarded) > 0:
			waitMS = waitForDiscarded(t, ref, journal)
		case journal != nil && (journal.Hold != nil || journal.Unexpected):
			g = t.Env.PlaceBy(from, g, offerOrder(journal, jitterSeed(j, ref)))
			waitMS = waitForNewWorker(t, ref, journal, g.Session)
		case tk.AvoidsWorkers():
			g, waitMS = t.Env.PlaceRetry(from, g, tk.Unreachable > 0)
			if tk.Placement == job.Expedited {
				waitMS = 0
			} else if t.Since(meta.VersionTurns) {
				placement = job.AwaitsWorker
			}
		case journal != nil:
			g = t.Env.TakeTurn(from, g, journal.Seen)
		default:
			g = t.Env.TakeTurn(from, g, 0)
		}
		lease.DequeueTask(t, j, ref, tk)
		if waitMS > 0 && deferRetry(t, j, ref, tk, waitMS) {
			tk.Placement = placement
			return
		}
	}
	if j.Plan.Steps[ref.Step].Plain() && t.Since(meta.VersionRetryInput) {
		j.Steps[ref.Step].ForgetLease()
	}
	isFirstLease := sp.Plain() && j.Round == 0 && tk.Fence == record.Fence{}
	if s := &j.Steps[ref.Step]; s.V12Rules && isFirstLease && g.Session.HasOlderSDK() {
		s.V12Rules = false // the worker was away when the job was created, and later attempts must match it
	}
	tk.SetState(ref, record.TaskStarted)
	tk.Session, tk.Fence, tk.Speculative = g.Session.ID, lease.NextFence(t), job.AttemptOwner{}
	t.MarkTask(j, ref, tk)
	lease.CountGroupLease(t, j, ref)
	t.Env.Hooks.JobGranted(t, j)
	stream.AttemptStarts(t, j, ref)
	lease.Create(t, j, ref, tk, job.AttemptOwner{Session: tk.Session, Fence: tk.Fence}, g, from.Partition())
	lease.WatchForSlowItems(t, j, ref.Step)
	noteTypes(t, j, ref, g.Session)
	gr := lease.GrantOf(t, j, ref, tk)
	gr.Input = input
	gr.Large = input == nil && created
	if journal != nil {
		gr.Journal = job.ReadExcerpt(t, ref, journal, journal.LikelyInMemory(t, ref, tk.Session, t.Now))
		gr.Parked = journal.LikelyParked(gr.Journal, tk.Session, t.Now)
		if t.Since(meta.VersionAnswers) {
			gr.StepUndone = j.ReadCarried(t, ref.Step, journal).StepKeys()
		}
		if journal.SignalWindow > 0 {
			gr.Journal.Signals = t.Env.Hooks.PeekSignals(t, j, int(journal.SignalWindow))
		}
	}
	if input == nil {
		known, key := payload.GrantInput(t, j, ref)
		gr.Input = known.Inline
		gr.InputKey = key
		gr.Large = gr.Large || known.Size() > job.MaxInline
	}
	if t.Result.Grants == nil { // under load, most commands free a slot that is granted again
		t.Result.Grants = make([]txn.Grant, 0, min(len(t.Result.Answers), max(1+int(g.Free()), fleetGrants)))
	}
	t.Result.Grants = append(t.Result.Grants, gr)
}

// offerOrder ranks the workers for a function that needs other code. New workers come first. The
// cluster cannot tell which of the others has that code, so their order differs with each offer.
func offerOrder(h *job.Journal, seed uint64) func(*dispatch.Session) uint64 {
	return func(s *dispatch.Session) uint64 {
		switch {
		case h.Hold != nil && s.ID == h.Hold.Session:
			return 0
		case h.Hold == nil || s.OpenedMS >= h.Hold.OfferedMS:
			return 1<<63 | s.ID
		}
		x := (seed ^ s.ID<<20 ^ uint64(h.Hold.Offers)) * 0x9e3779b97f4a7c15
		return (x^x>>32)*0x9e3779b97f4a7c15>>2 + 1
	}
}

// deferRetry gives a dequeued task another backoff of up to waitMS, which costs no attempt. At the
// head of its lane it would hold up the first attempts behind it. It reports false if the task's
// retry deadline leaves no time for that.
func deferRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, waitMS int64) bool {
	delay := dag.Retry{FirstMS: waitMS, JitterPercent: 80}.DelayMS(1, jitterSeed(j, ref)+t.Index)
	due := t.Now + delay/backoffStepMS*backoffStepMS
	if expiry := j.Plan.Steps[ref.Step].RetryExpiry(tk); expiry > 0 && due >= expiry {
		return false
	}
	lease.EnterRetry(t, j, ref, tk, due)
	return true
}

// RangesPerPrefetch is the minimum number of lease ranges into which a session's prefetch allowance
// is divided, so that a worker can report one range while it works on others. It is a variable for
// tests.
var RangesPerPrefetch = uint32(8)

// grantRange leases consecutive items of the map at the head of a lane as one txn.LeaseRange, and
// reports whether it did. Only prefetched items go into ranges. Items that fill a slot, or that
// limits or partitions have to count, are granted one by one.
func grantRange(t *txn.Tx, q *dispatch.Queue, j *job.Job, head headcache.Item, g *dispatch.SlotGroup) bool {
	if head.Ref.Shard != meta.GroupShard || !t.Env.MayGrantRange(q, g) || !t.Since(meta.VersionItems) {
		return false
	}
	step := head.Ref.Step
	sp, group := &j.Plan.Steps[step], t.Group(j, step)
	maxItems := min(uint64(max(g.Prefetch/RangesPerPrefetch, 1)), txn.MaxRangeItems, uint64(g.Free()),
		group.Limit-group.Next, uint64(group.MaxParallel(sp)-group.Live), uint64(maxGrants-t.GrantCount()))
	if maxItems < 2 || group.Left > 0 || !sp.AllowsRanges() {
		return false
	}
	l, err := payload.OpenList(t, j, step)
	if err != nil {
		return false // grantTask reports the error
	}
	x := &txn.LeaseRange{Ref: record.TaskRef{Job: j.ID, Step: step, Shard: group.Next},
		Fence: record.Fence{Index: t.Index, Pos: t.NextFencePos}, Session: g.Session, Queue: q.ID, Kind: sp.Kind, GrantedMS: t.Now,
		Cursors: make([]dag.Cursor, 0, maxItems)}
	inputs := make([][]byte, 0, maxItems)
	for size := 0; len(inputs) < int(maxItems) && size < txn.MaxRangeBytes; {
		input, next, more, err := l.Pass(group.Cursor, job.MaxInline, workflow.MaxChunkBytes)
		t.Spend(int(l.Taken() / txn.ReadBytesPerCost))
		if err != nil || !more || input == nil {
			break // grantTask handles errors and large items
		}
		x.Cursors, inputs = append(x.Cursors, group.Cursor), append(inputs, input)
		group.Cursor = next
		size += len(input)
	}
	n := uint32(len(inputs))
	if n == 0 {
		return false
	}
	t.Spend(txn.GrantCost * int(n))
	t.NextFencePos += n
	group.Next += uint64(n)
	group.Live += n
	if group.Waiting() == 0 || group.Live >= group.MaxParallel(sp) {
		lease.DequeueGroup(t, j, step, group)
	}
	lease.AddPending(t, j, sp, -int64(n))
	lease.CountGroupLease(t, j, x.Ref)
	group.Held += n - 1
	t.MarkChanged(j)
	t.Env.Hooks.JobGranted(t, j)

	t.Env.AddRangeLeases(g, sp.Kind, n)
	t.MeterStart(j, x.Ref, 0, n)
	t.Env.State.Grants += uint64(n)
	t.Env.AddRange(x)
	t.NewRanges = append(t.NewRanges, x)

	noteTypes(t, j, x.Ref, g.Session)
	gr := lease.GrantOf(t, j, x.Ref, x.Task(0))
	gr.Input, gr.Items = inputs[0], inputs[1:]
	t.Result.Grants = append(t.Result.Grants, gr)
	t.ExtraGrants += len(gr.Items)
	return true
}
