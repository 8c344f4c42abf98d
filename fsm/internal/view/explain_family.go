package view

import (
	"fmt"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// child explains a step that runs one child job.
func (x *explainer) child(sinceMS int64) {
	link := x.v.Disk.Get(record.KeyChild(x.j.Ref(x.step)))
	if link == nil {
		x.diskPaused("starts no child jobs")
		x.add(Reason{Why: WhyWaiting, Text: "waiting for a child job", SinceMS: sinceMS})
		return
	}
	r := Reason{Why: WhyWaiting, SinceMS: sinceMS, Job: record.JobID(link)}
	switch ended := x.v.hasEnded(r.Job); {
	case !ended:
		r.Text = "waiting for child job " + r.Job.String()
	case job.Unsettled(x.v.Disk, r.Job):
		r.Text = "waiting for the compensation of child job " + r.Job.String()
	case x.j.State == record.JobPaused:
		r.Text = "child job " + r.Job.String() + " has finished"
	default:
		x.deferred("about to continue: child job " + r.Job.String() + " has finished")
		return
	}
	x.waitFor(r)
}

// hasEnded reports whether a job has finished or was purged.
func (v View) hasEnded(id record.JobID) bool {
	b := v.Disk.Get(record.KeyJob(id))
	return b == nil || job.DecodeJob(id, b).State.Ended()
}

// children explains a step that runs a child job for each item by its first unfinished child, which
// has run longest.
func (x *explainer) children(sinceMS int64) {
	m := children.ManyOf(x.v.Disk, x.j.Ref(x.step))
	if m == nil {
		x.child(sinceMS)
		return
	}
	if m.Next < m.Total {
		x.diskPaused("starts no child jobs")
	}
	r := Reason{Why: WhyWaiting, SinceMS: sinceMS, Text: childCounts(m)}
	if id, item, ok := x.firstRunningChild(m); ok {
		r.Job, r.Shard = id, &item
		r.Text += fmt.Sprintf("; the first running child is job %s (item %d)", id, item)
	} else if id, item, ok := x.firstCompensatedChild(m); ok {
		r.Job, r.Shard = id, &item
		r.Text += fmt.Sprintf("; job %s (item %d) has failed and is being compensated", id, item)
	} else if len(x.e.Reasons) == 0 {
		x.deferred("about to continue with its child jobs")
	}
	x.waitFor(r)
}

func childCounts(m *children.Many) string {
	return fmt.Sprintf("waiting for %d child jobs; %d of %d items have started", m.Live, m.Next, m.Total)
}

// firstRunningChild looks for a gap in the keys of the step's results, which is much cheaper than
// looking up each of 100,000 items. The shards of these items count from 1.
func (x *explainer) firstRunningChild(m *children.Many) (id record.JobID, item uint64, ok bool) {
	at := record.TaskRef{Job: x.j.ID, Step: x.step, Shard: 1}
	search := func(before uint64) bool {
		for ; at.Shard < min(before, m.Next+1); at.Shard++ {
			if link := x.v.Disk.Get(record.KeyChild(at)); len(link) == len(id) { // a failure that is tolerated has a longer link
				if id = record.JobID(link); !x.v.hasEnded(id) {
					return true
				}
			}
		}
		return false
	}
	x.v.Disk.Scan(record.KeyResult(at), record.PrefixEnd(job.KeyStepPart(x.j.ID, record.PartResult, x.step)), func(k, _ []byte) bool {
		done := record.ParseTaskPart(k).Shard
		if ok = search(done); !ok {
			at.Shard = done + 1
		}
		return !ok
	})
	ok = ok || search(m.Next+1)
	return id, at.Shard - 1, ok
}

func (x *explainer) firstCompensatedChild(m *children.Many) (id record.JobID, item uint64, ok bool) {
	if shard, found := m.FirstCompensating(); found {
		if link := x.v.Disk.Get(record.KeyChild(record.TaskRef{Job: x.j.ID, Step: x.step, Shard: shard})); link != nil {
			return record.JobID(link), shard - 1, true
		}
	}
	return id, 0, false
}

// compensation explains the compensation of a job that has ended.
func (x *explainer) compensation() {
	u := job.ReadCompensation(x.v.Disk, x.j.ID)
	if u == nil || u.State == 0 {
		return
	}
	r := Reason{Why: WhyJobEnded, Job: u.By}
	switch {
	case u.State == job.CompensationDone:
		r.Text = "its compensation has finished"
		if len(x.v.uncompensated(x.j)) > 0 {
			r.Text += ", but is INCOMPLETE: " + x.command("show", x.j.ID) + " lists the tasks that it left out"
		}
		x.add(r)
		return
	case u.State == job.CompensationStuck && u.By.IsZero():
		r.Text = "its compensation FAILED: " + wording.Text(u.Why)
	case u.State == job.CompensationStuck && manage.CompensationJob(x.v.Ancestry(), u.By, x.j.ID) == nil:
		r.Job = record.JobID{}
		r.Text = "its compensation FAILED, and its compensation job was deleted: reverse its effects by hand, " +
			"then run " + x.command("purge", x.j.ID, "--force")
	case u.State == job.CompensationStuck:
		r.Text = "its compensation FAILED: " + wording.Text(u.Why) + "; to resume it, run " + x.command("retry", u.By)
	default:
		r.Text = "job " + u.By.String() + " is running its compensation"
		if held, ok := x.v.compensationHeld(u.By); ok {
			r.Text = "job " + u.By.String() + " will compensate it; " + held.Text
		}
	}
	x.waitFor(r)
}

// whyKept returns the end of the explanation of an ended job that retention has to keep, or "".
func (x *explainer) whyKept() string {
	switch kept := manage.WhyKept(x.v.Ancestry(), x.j); {
	case kept == manage.NotKept:
		return ""
	case kept == manage.KeptForParent:
		return "; it is kept while its parent may still collect its result"
	case kept == manage.KeptForEffect:
		return "; it is kept for its tasks that were not compensated: look up their keys, and then retry or purge it"
	case len(x.j.Opts.UndoOf) > 0:
		return "; this compensation is kept until you resume it with " + x.command("retry", x.j.ID) +
			", or purge it with --force, which leaves the effects in place"
	}
	return "; it is kept while a compensation that covers it is stuck"
}

// command returns a command of `fanfold job` for a job of the same namespace, in backquotes.
func (x *explainer) command(verb string, id record.JobID, flags ...string) string {
	return jobCommand(x.j.Namespace, verb, id, flags...)
}

func jobCommand(namespace, verb string, id record.JobID, flags ...string) string {
	return "`" + wording.Command(namespace, append([]string{"job", verb, id.String()}, flags...)...) + "`"
}

// retriedMember explains an ended job that keeps its key for a job of its family that was retried
// alone.
func (x *explainer) retriedMember() {
	if !x.j.HasRetriedMembers(x.v.Disk) {
		return
	}
	prefix := job.KeyFamily(x.j.ID)
	x.v.Disk.Scan(job.KeyRetried(x.j.ID, record.JobID{}), record.PrefixEnd(prefix), func(k, _ []byte) bool {
		member := record.JobID(k[len(prefix):])
		x.waitFor(Reason{Why: WhyJobEnded, Job: member, Text: "job " + member.String() + ", which is part of it, was retried and has not finished"})
		return false
	})
}

// losers explains a running job that cannot end until the losing branches of its races are
// compensated, and reports whether that is so.
func (x *explainer) losers() bool {
	if !x.j.Plan.Graph.Compensable() {
		return false
	}
	u := job.ReadCompensation(x.v.Disk, x.j.ID)
	if u == nil || u.State != job.CompensationRunning {
		return false
	}
	what := "the losing branch of a race"
	if u.UncertainOnly {
		what = "tasks that the job has continued without"
	}
	text := "waiting for job " + u.By.String() + ", which compensates " + what
	x.waitFor(Reason{Why: WhyWaiting, Text: text, Job: u.By})
	return true
}

// compensatingChildren explains a step of a compensation job that waits for child jobs.
func (x *explainer) compensatingChildren(sinceMS int64) {
	r := Reason{Why: WhyWaiting, Text: "waiting for the compensation of child jobs", SinceMS: sinceMS}
	if by := compensation.AwaitedBy(x.v.Disk, x.j.Ref(x.step)); !by.IsZero() && !x.v.hasEnded(by) {
		r.Job, r.Text = by, "waiting for job "+by.String()+", which compensates a child job"
	}
	x.waitFor(r)
}
