package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/clustercmd"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/queuecmd"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func printed(t *testing.T, table func(*output.Rows)) string {
	var b strings.Builder
	if err := (output.Printer{Out: &b}).Value(nil, table); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// Each counter must be printed exactly once.
func TestClusterStatus_PrintsEveryCounter(t *testing.T) {
	c := &apiv1.Counters{}
	fields := c.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		c.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfUint64(uint64(1000+i)))
	}
	words := strings.Fields(printed(t,
		func(rows *output.Rows) { clustercmd.StatusTable(rows, &apiv1.ClusterStatusResponse{Counters: c}) }))
	for i := range fields.Len() {
		n := fmt.Sprint(1000 + i)
		if all := len(words) - len(slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == n })); all != 1 {
			t.Errorf("`fanfold cluster status` prints %s %d times", fields.Get(i).Name(), all)
		}
	}
}

func TestWorkerList_SaysHowSlotsAreShared(t *testing.T) {
	w := &apiv1.Worker{
		Queues: []*apiv1.QueueSlots{{Queue: "hi", Slots: 3}, {Queue: "lo", Slots: 1}},
		Used:   []*apiv1.QueueSlots{{Queue: "hi", Slots: 2}, {Queue: "lo", Slots: 1}},
	}
	for want, set := range map[string]func(){
		"hi 2/3, lo 1/1":                  func() {},
		"shared 3/8, by weight hi:3 lo:1": func() { w.Slots = 8 },
		"shared 3/8, strict hi:3 lo:1":    func() { w.Slots, w.Strict = 8, true },
	} {
		w.Slots, w.Strict = 0, false
		set()
		if got := cli.WorkerSlots(w); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestClusterStatus_WhatIsNotKnownIsADash(t *testing.T) {
	s := &apiv1.ClusterStatusResponse{NodeId: "n1", Nodes: []*apiv1.Node{
		{Id: "n1", AppliedIndex: 7}, {Id: "n2", AppliedIndex: 4, Behind: 3}, {Id: "n3"},
	}}
	got := printed(t, func(rows *output.Rows) { clustercmd.StatusTable(rows, s) })
	for _, want := range []string{"n1 learner false 7 0", "n2 learner false 4 3", "n3 learner false - -"} {
		if !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

// The state is as of the last log entry, which may be older than the time when the limit had room.
func TestLimitList_AFullLimitWhoseTimeHasComeIsOpen(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	for want, s := range map[string]*apiv1.LimitStatus{
		"open": {Full: true, FreeMs: 1_000_000}, "full for 2.0s": {Full: true, FreeMs: 1_002_000}, "full": {Full: true},
	} {
		if got := queuecmd.LimitState(s, now); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A disconnected worker runs nothing, whatever tasks it has registered.
func TestWorkerList_OneWithoutAConnectionIsAway(t *testing.T) {
	w := &apiv1.Worker{Queues: []*apiv1.QueueSlots{{Queue: "default", Slots: 1}}, Kinds: []*apiv1.TaskKind{{Name: "t"}}}
	n := statusview.Need{Task: "t", Queue: "default"}
	if missing := n.Missing([]*apiv1.Worker{w}); missing != "" || cli.WorkerState(w) != "open" {
		t.Errorf("%q, %s", missing, cli.WorkerState(w))
	}
	w.Away = true
	if missing := n.Missing([]*apiv1.Worker{w}); missing == "" || cli.WorkerState(w) != "away" {
		t.Errorf("%q, %s", missing, cli.WorkerState(w))
	}
}
