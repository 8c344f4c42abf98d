package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/replica"
)

func TestCatchUps(t *testing.T) {
	const a, b = raft.ServerID("a"), raft.ServerID("b")
	logged := uint64(5000)
	c := replica.NewCatchUps(func() uint64 { return logged }, func() uint64 { return 1600 })
	want := func(when string, index uint64) {
		t.Helper()
		if got, ok := c.Lowest(); got != index || ok != (index > 0) {
			t.Errorf("%s: the log is needed from %d on (%v), want %d", when, got, ok, index)
		}
	}
	want("at first", 0)
	c.Reached(a, 7, 9)
	want("a follower that was not sent the state", 0)
	c.Begin(1, 8)
	want("a state is on its way", 8)
	c.Begin(a, 10)
	c.Done(1)
	c.Begin(b, 20)
	want("two have the state", 10)
	c.Reached(a, 30, 50)
	want("one has come further", 20)
	c.Reached(b, 50, 50)
	want("the other one has caught up", 30)
	logged += 1600
	want("as much log as is kept", 30)
	c.Begin(b, 40)
	logged++
	want("more than that: the slow one is given up", 40)
	c.Clear()
	want("another node leads", 0)
	c.Begin(a, 1)
	want("it leads again", 1)
}
