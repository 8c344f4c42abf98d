package fsmtest

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// CommandKind describes the oneof of fsmpb.Command, which has a field for each command.
var CommandKind = (&fsmpb.Command{}).ProtoReflect().Descriptor().Oneofs().Get(0)

// Runner interprets a script of fsm/testdata/scripts. TestScripts in package fsm lists the
// directives. The directive "do" accepts any command as protobuf text, so a new command needs no
// code here.
type Runner struct {
	H      *Harness
	Graphs map[string]*dag.Graph
	Grants map[string][]kernel.Grant // by task, oldest first
	Names  map[string]string         // job names by ID

	batches []record.BatchID
	Seen    map[protoreflect.Name]bool // the kinds of commands applied so far
}

// Step runs one directive and returns its output.
func (r *Runner) Step(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "graph":
		g, err := dag.Decode([]byte(strings.TrimSpace(d.Input)))
		if err != nil {
			t.Fatal(err)
		}
		r.Graphs[d.CmdArgs[0].Key] = g
		return "ok\n"
	case "dump":
		return r.pretty(r.H.M.Dump())
	case "result":
		return r.H.Result(JobID(d.CmdArgs[0].Key)) + "\n"
	case "saved", "logs":
		return r.printTaskData(t, d)
	case "limits", "batch", "dead", "redrives":
		return r.printView(t, d)
	case "ticks":
		return r.ticks(d.CmdArgs[0].Key)
	case "reopen":
		r.H.Reopen()
		return "ok\n"
	case "advance":
		ms, _ := strconv.ParseInt(d.CmdArgs[0].Key, 10, 64)
		r.H.Now += ms
		return r.show(r.H.Apply())
	}
	c := r.command(t, d)
	r.Seen[c.ProtoReflect().WhichOneof(CommandKind).Name()] = true
	return r.show(r.H.Apply(c))
}

// arg returns the value of a directive's argument: "yes" if it has no value, and "" if it is
// absent.
func arg(d *datadriven.TestData, name string) string {
	for _, a := range d.CmdArgs {
		if a.Key == name {
			if len(a.Vals) == 0 {
				return "yes"
			}
			return strings.Join(a.Vals, ",")
		}
	}
	return ""
}

func number(d *datadriven.TestData, name string) int64 {
	n, _ := strconv.ParseInt(arg(d, name), 10, 64)
	return n
}

func (r *Runner) command(t *testing.T, d *datadriven.TestData) *fsmpb.Command {
	who := d.CmdArgs[0].Key
	id := JobID(who)
	for known, name := range r.Names {
		if name == who {
			id, _ = record.ParseJobID(known)
		}
	}
	switch d.Cmd {
	case "submit":
		r.Names[id.String()] = who
		c := Submit(who, r.Graphs[arg(d, "graph")], strings.TrimSpace(d.Input))
		s := c.GetSubmitJob()
		s.Key = arg(d, "key")
		s.Options = jobOptions(t, d)
		if n := number(d, "delay"); n > 0 {
			s.NotBeforeMs = r.H.Now + n
		}
		if b := arg(d, "blob"); b != "" {
			_, s.Input = Upload(b, bytes.Repeat([]byte("1"), int(number(d, "size"))))
		}
		if g := arg(d, "raw"); g != "" {
			s.Graph = []byte(d.Input)
			s.Input = Inline("1")
		}
		return c
	case "open":
		c := sharedSlots(d, OpenWorker(who, uint32(number(d, "slots")), strings.Split(arg(d, "tasks"), ",")...))
		c.GetOpenSession().Version = arg(d, "version")
		return c
	case "do":
		return r.anyCommand(t, d)
	case "close":
		n, _ := strconv.ParseUint(who, 10, 64)
		return CloseWorker(n, arg(d, "lost") != "")
	case "drain":
		n, _ := strconv.ParseUint(who, 10, 64)
		return &fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: n}}}
	case "away", "back":
		n, _ := strconv.ParseUint(who, 10, 64)
		return Connected(n, d.Cmd == "back")
	case "prefetch":
		n, _ := strconv.ParseUint(who, 10, 64)
		return Prefetch(n, cmp.Or(arg(d, "queue"), "default"), int(number(d, "tasks")))
	case "cancel":
		return Cancel(id)
	case "retry":
		return Retry(id)
	case "retry-now":
		return RetryNow(id)
	case "start":
		at := number(d, "at")
		if at != 0 {
			at += r.H.Wall()
		}
		return Start(id, at, number(d, "in"))
	case "signal":
		c := Signal(id, "", arg(d, "key"), strings.TrimSpace(d.Input))
		s := c.GetSendSignal()
		s.Name = arg(d, "name")
		s.Subject = arg(d, "about")
		if s.Subject != "" {
			s.Job = nil
		}
		return c
	case "purge":
		return Purge(id)
	case "hash":
		return HashNow()
	case "init":
		sum := JobID(who)
		return &fsmpb.Command{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: sum[:]}}}
	case "chunk":
		c := chunk([16]byte(JobID(who)), uint32(number(d, "index")), bytes.Repeat([]byte("1"), int(number(d, "size"))))
		return c
	case "source", "endpoint", "receive", "deliver", "replay", "hook":
		return r.hook(t, d, who)
	case "schedule", "unschedule", "pause", "resume", "trigger", "backfill":
		return r.schedule(t, d, who)
	case "complete", "fail", "release", "save", "log", "silent":
		return r.report(t, d, who)
	}
	if c := parseQueueCommand(d, who); c != nil {
		return c
	}
	t.Fatalf("%s: unknown directive %s", d.Pos, d.Cmd)
	return nil
}

// report parses a worker's report about a task. It uses the task's newest lease, or with "late" its
// oldest.
func (r *Runner) report(t *testing.T, d *datadriven.TestData, task string) *fsmpb.Command {
	all := r.Grants[task]
	if len(all) == 0 {
		t.Fatalf("%s: task %s was never leased", d.Pos, task)
	}
	g := all[len(all)-1]
	if arg(d, "late") != "" {
		g = all[0]
	}
	switch d.Cmd {
	case "complete":
		return Complete(g, strings.TrimSpace(d.Input))
	case "release":
		return Release(g)
	case "save", "log":
		return saveOrLog(d, g)
	case "silent":
		return &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}}}
	}
	c := Failure(g, strings.TrimSpace(d.Input), arg(d, "permanent") != "")
	c.GetFailTask().RetryAfterMs = number(d, "after")
	c.GetFailTask().Snooze = arg(d, "snooze") != ""
	c.GetFailTask().RateLimitedMs = number(d, "limited")
	c.GetFailTask().Discard, c.GetFailTask().Timeout = arg(d, "discard") != "", arg(d, "timeout") != ""
	return c
}

// show prints the answers, grants, revocations and finished jobs of an entry.
func (r *Runner) show(res *kernel.Result) string {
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
		fmt.Fprintf(&b, "grant %s to %d fence %s attempt %d crashes %d input %s\n", name, g.Session, g.Fence, g.Attempt, g.Crashes, abbreviate(r.H.Input(g)))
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
