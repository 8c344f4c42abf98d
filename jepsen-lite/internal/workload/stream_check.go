package workload

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// logLine is a line of a job's log in the final state, with the index of the entry that added it.
type logLine struct {
	text  string
	index uint64 // 0 if no entry added it
}

func checkStream(e *evidence.Evidence) []evidence.Verdict {
	logs := map[string][]logLine{}
	brought := lineIndexes(e.Ledger.Entries)
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, op := range e.Ops {
		if op.Kind != opFollow || logs[op.Key] != nil {
			continue
		}
		id, err := fsm.ParseJobID(op.Key)
		if err != nil {
			continue
		}
		logs[op.Key] = []logLine{}
		for after, more := uint64(0), true; more; {
			p, err := v.Logs(id, fsm.LogFilter{MinLevel: -100}, after, 1000)
			if err != nil {
				break // judgeFollowers reports the missing lines
			}
			for _, line := range p.Lines {
				logs[op.Key] = append(logs[op.Key], logLine{line.Text, brought[op.Key+" "+line.Text]})
			}
			after, more = p.Next, p.More
		}
	}
	return append(judgeFollowers(e.Ops, logs), judgeWatchers(e.Ops, statuses(e.Ledger.Entries)))
}

// lineIndexes returns the index of the entry that added each log line, by job and text.
func lineIndexes(entries []committedlog.Entry) map[string]uint64 {
	all := map[string]uint64{}
	for _, e := range entries {
		for _, c := range e.Commands {
			k, ok := c.Kind.(*fsmpb.Command_LogTask)
			if !ok {
				continue
			}
			for _, t := range k.LogTask.Tasks {
				job := fsm.JobID(t.GetTask().GetJob()).String()
				for _, line := range t.Lines {
					if key := job + " " + line.Text; all[key] == 0 {
						all[key] = e.Index
					}
				}
			}
		}
	}
	return all
}

// judgeFollowers checks every page that a reader received against the job's log in the final state.
// That works because a log within its size limit is append-only.
func judgeFollowers(ops []history.Op, logs map[string][]logLine) []evidence.Verdict {
	pages := evidence.Verdict{
		ID: "C4",
		Rule: "a followed job log arrives in order, without gaps or duplicates, from any node, " +
			"and matches the Raft log",
	}
	source := evidence.Verdict{ID: "C4", Rule: "a job log has each line of an attempt once, in order, and only committed lines"}
	type cursor struct {
		seen  int // lines
		index uint64
		next  uint64
	}
	at := map[string]*cursor{} // by reader and job
	for _, op := range ops {
		if op.Kind != opFollow || op.Outcome != history.OK {
			continue
		}
		pages.Count++
		c := at[op.Client+" "+op.Key]
		if c == nil {
			c = &cursor{}
			at[op.Client+" "+op.Key] = c
		}
		fault := func(format string, args ...any) {
			pages.Violate(fmt.Sprintf("index %d: log of job %s, read by %s at %v from %s: ",
				op.Index, op.Key, op.Client, op.End, op.Node) + fmt.Sprintf(format, args...))
		}
		var p page
		if err := json.Unmarshal([]byte(op.Answer), &p); err != nil {
			fault("%v", err)
			continue
		}
		log := logs[op.Key]
		if op.Index < c.index {
			fault("the previous page had index %d", c.index)
		}
		if p.After != c.next || p.Next < p.After {
			fault("the cursor moves from %d to %d; it was at %d", p.After, p.Next, c.next)
		}
		for i, line := range p.Lines {
			switch n := c.seen + i; {
			case n >= len(log):
				fault("line %d, %q, is not in the final state, which has %d lines", n, line, len(log))
			case log[n].text != line:
				fault("line %d is %q; the final state has %q", n, line, log[n].text)
			case log[n].index > op.Index:
				fault("line %d, %q, was committed only at index %d", n, line, log[n].index)
			}
		}
		c.seen += len(p.Lines)
		c.index = op.Index
		c.next = p.Next
		if n := c.seen; !p.More && n < len(log) && log[n].index <= op.Index && log[n].index > 0 {
			fault("the page reports no more lines after %d, but line %d was committed at index %d", n, n, log[n].index)
		}
		if n := c.seen; p.Ended && !p.More && n < len(log) && log[n].index <= op.Index {
			fault("the stream ends after %d of %d lines", n, len(log))
		}
	}
	for _, job := range slices.Sorted(maps.Keys(logs)) {
		newest := map[string]string{} // latest line number, by attempt
		for _, line := range logs[job] {
			source.Count++
			attempt, number, ok := strings.Cut(line.text, " ")
			if was, more := newest[attempt]; !ok || (more && was >= number) {
				source.Violate(fmt.Sprintf("index %d: the log of job %s has line %q after line %s of the same attempt", line.index, job, line.text, was))
			}
			if line.index == 0 {
				source.Violate(fmt.Sprintf("the log of job %s has line %q, which was never committed", job, line.text))
			}
			newest[attempt] = number
		}
	}
	return []evidence.Verdict{pages, source}
}

// statusText formats the parts of a status that can be derived from the log: the job's state, and
// for each step SUCCESS, STARTED with its fencing token, or "-".
func statusText(j *apiv1.JobStatus) string {
	var text strings.Builder
	text.WriteString(j.GetState())
	for _, s := range j.GetSteps() {
		switch s.GetState() {
		case "SUCCESS":
			text.WriteString(" SUCCESS")
		case "STARTED":
			fmt.Fprintf(&text, " STARTED(%d.%d)", s.GetFence().GetIndex(), s.GetFence().GetPos())
		default:
			text.WriteString(" -")
		}
	}
	return text.String()
}

// judgeWatchers checks every status that a watcher received against the log at its index.
func judgeWatchers(ops []history.Op, log map[string][]version) evidence.Verdict {
	v := evidence.Verdict{ID: "C4", Rule: "a watched status matches the log, never goes backward, and is not repeated in a stream"}
	newest := map[string]history.Op{}
	for _, op := range ops {
		if op.Kind != opWatch || op.Outcome != history.OK {
			continue
		}
		v.Count++
		fault := func(format string, args ...any) {
			v.Violate(fmt.Sprintf("index %d: status of job %s, seen by %s at %v from %s: ",
				op.Index, op.Key, op.Client, op.End, op.Node) + fmt.Sprintf(format, args...))
		}
		if holds := valueAt(log[op.Key], op.Index); holds != op.Answer {
			fault("it is %s, but the log has %s", op.Answer, holds)
		}
		was, ok := newest[op.Client+" "+op.Key]
		switch {
		case !ok:
		case was.Index > op.Index:
			fault("the previous status had index %d", was.Index)
		case op.Value != "0" && was.Answer == op.Answer && was.Index == op.Index:
			fault("it arrived twice in one stream")
		}
		newest[op.Client+" "+op.Key] = op
	}
	return v
}

// jobModel is the status of a job with only single-task steps, as derived from the log.
type jobModel struct {
	state string
	steps []string
	held  map[fsm.Fence]lease
}

type lease struct {
	step    uint32
	session uint64
}

func (s *jobModel) text() string { return s.state + " " + strings.Join(s.steps, " ") }

// statuses returns the successive statuses of each job, with the log index of each.
func statuses(entries []committedlog.Entry) map[string][]version {
	jobs := map[fsm.JobID]*jobModel{}
	all := map[string][]version{}
	for _, e := range entries {
		if e.Result == nil {
			continue
		}
		touched := map[fsm.JobID]bool{}
		over := func(id fsm.JobID, f fsm.Fence, becomes string) {
			if j := jobs[id]; j != nil {
				if l, ok := j.held[f]; ok {
					delete(j.held, f)
					j.steps[l.step] = becomes
					touched[id] = true
				}
			}
		}
		// Revocations by timers take effect before the commands.
		for _, r := range e.Result.Revokes {
			over(r.Task.Job, r.Fence, "-")
		}
		for i, c := range e.Commands {
			a := e.Result.Answers[i]
			if a.Refusal != nil {
				continue
			}
			switch k := c.Kind.(type) {
			case *fsmpb.Command_SubmitJob:
				if g, err := dag.Decode(k.SubmitJob.Graph); err == nil && !a.Existing {
					jobs[a.Job] = &jobModel{state: running, steps: slices.Repeat([]string{"-"}, len(g.Steps)), held: map[fsm.Fence]lease{}}
					touched[a.Job] = true
				}
			case *fsmpb.Command_CompleteTask:
				over(fsm.JobID(k.CompleteTask.GetTask().GetJob()), fsm.FenceOf(k.CompleteTask.GetFence()), "SUCCESS")
			case *fsmpb.Command_FailTask:
				over(fsm.JobID(k.FailTask.GetTask().GetJob()), fsm.FenceOf(k.FailTask.GetFence()), "-")
			case *fsmpb.Command_ReleaseTask:
				over(fsm.JobID(k.ReleaseTask.GetTask().GetJob()), fsm.FenceOf(k.ReleaseTask.GetFence()), "-")
			case *fsmpb.Command_CloseSession:
				for id, j := range jobs {
					for f, l := range j.held {
						if l.session == k.CloseSession.Session {
							over(id, f, "-")
						}
					}
				}
			}
		}
		for _, f := range e.Result.Finished {
			if j := jobs[f.Job]; j != nil {
				j.state = f.State.String()
				touched[f.Job] = true
			}
		}
		for _, g := range e.Result.Grants {
			if j := jobs[g.Task.Job]; j != nil && int(g.Task.Step) < len(j.steps) {
				j.steps[g.Task.Step] = fmt.Sprintf("STARTED(%d.%d)", g.Fence.Index, g.Fence.Pos)
				j.held[g.Fence] = lease{g.Task.Step, g.Session}
				touched[g.Task.Job] = true
			}
		}
		for id := range touched {
			all[id.String()] = append(all[id.String()], version{index: e.Index, value: jobs[id].text()})
		}
	}
	return all
}
