package fsmtest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// printTaskData prints the checkpoints of a task or the log of a job.
func (r *Runner) printTaskData(t *testing.T, d *datadriven.TestData) string {
	v := r.H.M.View()
	defer v.Close()
	id := JobID(d.CmdArgs[0].Key)
	var b strings.Builder
	if d.Cmd == "logs" {
		p, err := v.Logs(id, tasklog.LogFilter{Step: arg(d, "step"), MinLevel: int32(number(d, "level"))},
			uint64(number(d, "after")), max(1, int(number(d, "limit"))))
		if err != nil {
			return err.Error() + "\n"
		}
		for _, l := range p.Lines {
			fmt.Fprintf(&b, "%s/%d attempt %d at %d level %d: %s\n", l.Step, l.Shard, l.Attempt, l.TimeMS, l.Level, abbreviate(l.Text))
		}
		fmt.Fprintf(&b, "next %d more %v ended %v dropped %d\n", p.Next, p.More, p.Ended, p.Dropped)
		return b.String()
	}
	step, err := v.Step(id, d.CmdArgs[1].Key)
	if err != nil {
		return err.Error() + "\n"
	}
	shard, _ := strconv.ParseUint(d.CmdArgs[2].Key, 10, 64)
	all, err := v.Saved(record.TaskRef{Job: id, Step: step, Shard: shard})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		fmt.Fprintf(&b, "slot %d %q: %s\n", s.Slot, s.Name, abbreviate(string(s.Data)))
	}
	if len(all) == 0 {
		return "nothing\n"
	}
	return b.String()
}

// show prints the answers, grants, revocations and finished jobs of an entry.
func (r *Runner) show(res *txn.Result) string {
	var b strings.Builder
	r.nameTicks(res)
	r.nameCallbacks()
	for _, a := range res.Answers {
		switch {
		case a.Refusal != nil:
			fmt.Fprintf(&b, "%s: %s\n", a.Refusal.Code, a.Refusal.Message)
		case a.Session != 0:
			fmt.Fprintf(&b, "session %d\n", a.Session)
		default:
			b.WriteString("ok")
			if a.State != 0 {
				fmt.Fprintf(&b, " %s", a.State)
			}
			if a.Existing {
				b.WriteString(" existing")
			}
			if a.Made+a.Present > 0 {
				fmt.Fprintf(&b, " created %d, present %d", a.Made, a.Present)
			}
			if a.NextMS > 0 {
				fmt.Fprintf(&b, ", go on at %d", a.NextMS-r.H.Now)
			}
			if a.Duplicate {
				b.WriteString(" duplicate")
			}
			b.WriteByte('\n')
		}
	}
	for _, g := range res.Grants {
		name := fmt.Sprintf("%s/%s/%d", r.Names[g.Task.Job.String()], g.Step, g.Task.Shard)
		r.Grants[name] = append(r.Grants[name], g)
		fmt.Fprintf(&b, "grant %s to %d fence %s attempt %d crashes %d input %s\n", name, g.Session,
			g.Fence, g.Attempt, g.Crashes, abbreviate(r.H.Input(g)))
	}
	for _, v := range res.Revokes {
		fmt.Fprintf(&b, "revoke %s of %d: %s\n", v.Fence, v.Session, v.Cause)
	}
	for _, f := range res.Finished {
		fmt.Fprintf(&b, "finished %s %s\n", f.Job, f.State)
	}
	if res.NextDueMS > 0 {
		fmt.Fprintf(&b, "due in %d\n", res.NextDueMS-r.H.Now)
	}
	return r.pretty(b.String())
}

func abbreviate(doc string) string {
	if len(doc) > 60 {
		return fmt.Sprintf("%s... (%d bytes)", doc[:40], len(doc))
	}
	return doc
}

// pretty replaces job IDs with their names.
func (r *Runner) pretty(s string) string {
	for id, name := range r.Names {
		s = strings.ReplaceAll(s, id, name)
	}
	return s
}

// nameCallbacks names each callback job of a batch "BATCH.EVENT" in the script's output.
func (r *Runner) nameCallbacks() {
	v := r.H.M.View()
	defer v.Close()
	for _, id := range r.batches {
		b, err := v.Batch(id)
		if err != nil {
			continue
		}
		for how, job := range map[string]record.JobID{"success": b.SuccessJob, "complete": b.CompleteJob, "death": b.DeathJob} {
			if job != (record.JobID{}) {
				r.Names[job.String()] = b.Name + "." + how
			}
		}
	}
}

// printView prints the limits, a batch, the dead-letter queue or the redrives.
func (r *Runner) printView(t *testing.T, d *datadriven.TestData) string {
	v := r.H.M.View()
	defer v.Close()
	var b strings.Builder
	switch d.Cmd {
	case "limits":
		all, err := v.Limits("default")
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range all {
			p := l.Limit
			fmt.Fprintf(&b, "%s %s %s per partition %v: n %d in %d burst %d, held %d partitions %d full %v", p.Kind,
				p.Scope, p.Name, p.PerPartition, p.N, p.PeriodMs, p.Burst, l.Held, l.Partitions, l.Full)
			if l.FreeMS > 0 {
				fmt.Fprintf(&b, " free in %d", l.FreeMS-r.H.Now)
			}
			b.WriteByte('\n')
		}
	case "batch":
		x, err := v.Batch(JobID(d.CmdArgs[0].Key))
		if err != nil {
			return err.Error() + "\n"
		}
		fmt.Fprintf(&b, "%s total %d live %d succeeded %d failed %d canceled %d reason %q\n", x.State,
			x.Total, x.Live, x.Succeeded, x.Failed, x.Canceled, x.CancelReason)
	case "dead":
		all, _, err := v.Dead("default", &fsmpb.DeadFilter{}, deadletter.DeadToken{}, 100)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range all {
			fmt.Fprintf(&b, "%s of %s/%s: %s %s\n", x.ID, x.Workflow, x.Step, x.ErrorType, x.Message)
		}
	case "redrives":
		all, err := v.Redrives("default")
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range all {
			fmt.Fprintf(&b, "%s %s done %d refused %d %s\n", x.ID, x.State, x.Done, x.Refused, x.Refusal)
		}
	}
	if b.Len() == 0 {
		return "none\n"
	}
	return r.pretty(b.String())
}
