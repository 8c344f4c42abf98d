package fsmtest

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// CommandKind describes the oneof of fsmpb.Command, which has a field for each command.
var CommandKind = (&fsmpb.Command{}).ProtoReflect().Descriptor().Oneofs().Get(0)

// Runner interprets a script of fsm/testdata/scripts. TestScripts in package fsm lists the
// directives. The directive "do" accepts any command as protobuf text, so a new command needs no
// code here.
type Runner struct {
	H      *Harness
	Graphs map[string]*dag.Graph
	Grants map[string][]txn.Grant // by task, oldest first
	Names  map[string]string      // job names by ID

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
