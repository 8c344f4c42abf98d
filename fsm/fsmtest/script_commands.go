package fsmtest

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

var scriptName = regexp.MustCompile(`[@$]\w+`)

// anyCommand parses any command from protobuf text, in which @NAME stands for an ID and $NAME for a
// graph.
func (r *Runner) anyCommand(t *testing.T, d *datadriven.TestData) *fsmpb.Command {
	text := scriptName.ReplaceAllStringFunc(d.Input, func(s string) string {
		name, raw := s[1:], []byte(nil)
		if s[0] == '$' {
			raw = dag.Encode(r.Graphs[name])
		} else {
			id := JobID(name)
			raw = id[:]
			r.Names[id.String()] = name
		}
		var b strings.Builder
		for _, c := range raw {
			fmt.Fprintf(&b, `\x%02x`, c)
		}
		return `"` + b.String() + `"`
	})
	c := new(fsmpb.Command)
	if err := prototext.Unmarshal([]byte(text), c); err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
	if id, ok := record.JobIDOf(c.GetCreateBatch().GetBatch()); ok {
		r.batches = append(r.batches, id)
	}
	return c
}

// jobOptions encodes the job options among the arguments of a submit directive.
func jobOptions(t *testing.T, d *datadriven.TestData) []byte {
	o := &fsmpb.JobOptions{
		Partition: arg(d, "partition"), Priority: uint32(number(d, "priority")), StartWithinMs: number(d, "within"),
		TimeoutMs: number(d, "timeout"), Version: arg(d, "version"),
	}
	if key := arg(d, "unique"); key != "" {
		o.Unique = &fsmpb.Unique{
			Key: key, PeriodMs: number(d, "period"), MaxMs: number(d, "max"),
			Mode:       fsmpb.Unique_Mode(fsmpb.Unique_Mode_value[arg(d, "mode")]),
			Scope:      fsmpb.Unique_Scope(fsmpb.Unique_Scope_value[arg(d, "scope")]),
			OnConflict: fsmpb.Unique_Conflict(fsmpb.Unique_Conflict_value[arg(d, "conflict")]),
		}
	}
	if b := arg(d, "batch"); b != "" {
		id := JobID(b)
		o.Batch = id[:]
	}
	raw, err := proto.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// sharedSlots applies the arguments "shared=N [strict] queues=NAME/WEIGHT,..." of an open directive
// to c.
func sharedSlots(d *datadriven.TestData, c *fsmpb.Command) *fsmpb.Command {
	if n := number(d, "shared"); n > 0 {
		o := c.GetOpenSession()
		o.Slots = uint32(n)
		o.Strict = arg(d, "strict") != ""
		o.Queues = nil
		for q := range strings.SplitSeq(arg(d, "queues"), ",") {
			name, weight, _ := strings.Cut(q, "/")
			w, _ := strconv.Atoi(weight)
			o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: name, Slots: uint32(w)})
		}
	}
	return c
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
	case "complete", "fail", "release", "save", "log", "silent", "finished":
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
	case "finished":
		return Finished(g, 0)
	case "silent":
		return &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: &fsmpb.TimeOutTask{
			Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), StalledMs: number(d, "stalled"),
		}}}
	}
	c := Failure(g, strings.TrimSpace(d.Input), arg(d, "permanent") != "")
	c.GetFailTask().RetryAfterMs = number(d, "after")
	c.GetFailTask().Snooze = arg(d, "snooze") != ""
	c.GetFailTask().Crash = arg(d, "crash") != ""
	c.GetFailTask().RateLimitedMs = number(d, "limited")
	c.GetFailTask().Discard, c.GetFailTask().Timeout = arg(d, "discard") != "", arg(d, "timeout") != ""
	return c
}

// saveOrLog parses a save or log directive for the lease g.
func saveOrLog(d *datadriven.TestData, g txn.Grant) *fsmpb.Command {
	size := int(number(d, "size"))
	if d.Cmd == "log" {
		var lines []string
		for i := range max(1, int(number(d, "n"))) {
			lines = append(lines, fmt.Sprint(strings.TrimSpace(d.Input), i, strings.Repeat("x", size)))
		}
		return LogLines(g, lines...)
	}
	doc := strings.TrimSpace(d.Input)
	if size > 0 {
		doc = `"` + strings.Repeat("x", size-2) + `"`
	}
	return Save(g, uint32(number(d, "slot")), arg(d, "name"), uint64(number(d, "seq")), doc)
}
