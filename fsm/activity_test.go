package fsm_test

import (
	"fmt"
	"maps"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm"
)

// monitor checks, between random commands, the change feed and the backlog meters. Indexes and
// metrics outside the state rely on both.
type monitor struct {
	m       *fsm.Machine
	feed    *fsm.Feed
	jobs    map[fsm.JobID]string // summaries, updated by the feed alone
	offsets map[fsm.Route]int64
}

// describe formats a summary without its times, which move with the wall clock.
func describe(s *fsm.Summary) string {
	return fmt.Sprint(s.Workflow, s.State, s.Whole, s.Errors, s.Partition, s.Routes, s.Steps)
}

func (o *monitor) check(t *rapid.T, m *fsm.Machine) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	v := m.View()
	defer v.Close()
	all := map[fsm.JobID]string{}
	must(v.Summarizer().Each(fsm.JobID{}, func(s *fsm.Summary) bool {
		all[s.ID] = describe(s)
		a, err := v.Activity(s.ID, "", "")
		if active := !s.State.Ended() || s.Whole != 0; err != nil || active != (a.Activity != 0) || active != (a.Detail != "") {
			t.Fatalf("job %s is %s, with the activity %+v: %v", s.ID, s.State, a, err)
		}
		return true
	}))
	if o.m != m { // the machine was reopened
		offsets, err := m.BacklogOffsets()
		must(err)
		*o = monitor{m, m.NewFeed(), maps.Clone(all), offsets}
	}
	changed, _ := o.feed.Take()
	for _, id := range changed {
		delete(o.jobs, id)
		if all[id] != "" {
			o.jobs[id] = all[id]
		}
	}
	if !maps.Equal(o.jobs, all) {
		t.Fatalf("the feed has missed a change:\n%v\n%v", o.jobs, all)
	}

	backlog, err := v.Backlog()
	must(err)
	reading := m.TakeReading(0)
	for r, n := range backlog {
		if counted := reading.Routes[r] + o.offsets[r]; counted != n {
			t.Fatalf("%v has %d waiting tasks, and its meter says %d", r, n, counted)
		}
		reading.Queues[fsm.Route{Namespace: r.Namespace, Queue: r.Queue}] -= n
	}
	for q, n := range reading.Queues {
		if n != 0 {
			t.Fatalf("%v counts %d more waiting tasks than its jobs have", q, n)
		}
	}
}
