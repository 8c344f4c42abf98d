package view

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// HeldFunction describes the held jobs of one durable function.
type HeldFunction struct {
	Namespace, Task string
	Jobs            int // up to maxHeldCounted
	// The other fields describe the oldest of those jobs.
	Job     record.JobID
	Entry   uint64
	Reason  string
	SinceMS int64
}

const (
	maxHeldCounted = 100_000
	// maxHeldRead is how many jobs of a function are read to see whether they are running.
	maxHeldRead = 1000
	// replayMS is how long a worker must keep a held function to show that its code fits. It may be in
	// a long step, and has no reason to write before that ends.
	replayMS = 5000
)

// HeldFunctions lists the functions of all namespaces that have held jobs.
func (v View) HeldFunctions() (all []HeldFunction, err error) {
	defer record.Catch(&err)
	for low, high := job.KeyOffers(job.OfferHeld, 0), job.KeyOffers(job.OfferHeld+1, 0); ; {
		var kind uint32
		v.Disk.Scan(low, high, func(k, _ []byte) bool {
			_, kind, _ = job.ParseOffer(k)
			return false
		})
		if kind == 0 {
			return all, nil
		}
		if f := v.heldFunction(kind); f.Jobs > 0 {
			all = append(all, f)
		}
		low = job.KeyOffers(job.OfferHeld, kind+1)
	}
}

func (v View) heldFunction(kind uint32) HeldFunction {
	name := dispatch.DecodeKind(kind, v.Disk.MustGet(record.KeyKind(kind)))
	f := HeldFunction{Namespace: name.Namespace, Task: name.Name}
	v.Disk.Scan(job.KeyOffers(job.OfferHeld, kind), job.KeyOffers(job.OfferHeld, kind+1), func(k, _ []byte) bool {
		if f.Jobs < maxHeldRead {
			_, _, ref := job.ParseOffer(k)
			x := v.holdOf(job.ReadJob(v.Disk, ref.Job), ref.Step)
			if x == nil {
				return true
			}
			if f.Jobs == 0 {
				f.Job, f.Entry, f.Reason, f.SinceMS = ref.Job, x.Entry, x.Reason, v.State.Shown(x.SinceMS)
			}
		}
		f.Jobs++
		return f.Jobs < maxHeldCounted
	})
	return f
}

// holdOf returns why a function is held, or nil. j may be nil.
func (v View) holdOf(j *job.Job, step uint32) *job.Hold {
	if j == nil || j.State.Ended() {
		return nil
	}
	x, tk := job.ReadJournal(v.Disk, j.Ref(step)).Hold, &j.Steps[step].Task
	if x != nil && tk.State == record.TaskStarted {
		if b := v.Disk.Get(record.KeyLease(tk.Session, tk.Fence)); b != nil && v.NowMS()-dispatch.DecodeLease(b).GrantedMS > replayMS {
			return nil
		}
	}
	return x
}

func holdText(x *job.Hold) string { return fmt.Sprintf("held at entry %d: %s", x.Entry, x.Reason) }

// held explains a function that is held, and reports whether it is.
func (x *explainer) held(tk *job.Task) bool {
	if !x.sp.Step.Function() {
		return false
	}
	hold := x.v.holdOf(x.j, x.step)
	if hold == nil {
		return false
	}
	r := Reason{Why: WhyHeld, Worker: hold.Worker, SinceMS: x.v.State.Shown(hold.SinceMS)}
	r.Text = fmt.Sprintf("%s; last tried on worker %s, and continues when a worker has code that fits", holdText(hold), hold.Worker)
	if hold.InStep {
		r.Text += ". Another try would repeat the step, so only a worker that starts from now on gets it, " +
			"unless you run `fanfold job retry-now`"
	} else if tk.State == record.TaskRetry {
		r.UntilMS = x.v.State.Shown(tk.Due)
	}
	r.Text += x.rewindAdvice()
	x.add(r)
	return true
}
