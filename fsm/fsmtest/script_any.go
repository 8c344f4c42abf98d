package fsmtest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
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
	o := &fsmpb.JobOptions{Partition: arg(d, "partition"), Priority: uint32(number(d, "priority")), StartWithinMs: number(d, "within"), TimeoutMs: number(d, "timeout"), Version: arg(d, "version")}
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
		for _, q := range strings.Split(arg(d, "queues"), ",") {
			name, weight, _ := strings.Cut(q, "/")
			w, _ := strconv.Atoi(weight)
			o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: name, Slots: uint32(w)})
		}
	}
	return c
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
			fmt.Fprintf(&b, "%s %s %s per partition %v: n %d in %d burst %d, held %d partitions %d full %v", p.Kind, p.Scope, p.Name, p.PerPartition, p.N, p.PeriodMs, p.Burst, l.Held, l.Partitions, l.Full)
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
		fmt.Fprintf(&b, "%s total %d live %d succeeded %d failed %d canceled %d reason %q\n", x.State, x.Total, x.Live, x.Succeeded, x.Failed, x.Canceled, x.CancelReason)
	case "dead":
		all, _, err := v.Dead("default", &fsmpb.DeadFilter{}, dead.DeadToken{}, 100)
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
