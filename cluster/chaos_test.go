package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestChaos injects random partitions, crashes that lose unsynced writes, lost disks, restarts and
// leadership transfers, with logs so short that snapshots are sent constantly. In the end every
// acknowledged job must be on every node, all states must be equal, and no log may have a gap.
//
// It runs one fixed seed, two with the tag full, and eight if FANFOLD_TEST_NIGHTLY is set.
// FANFOLD_CHAOS_SEEDS overrides the number of seeds, and FANFOLD_CHAOS_SEED the first one.
func TestChaos(t *testing.T) {
	usual := testrun.Sized(1, 2)
	from := 5
	// -short is for the race detector, under which some seeds take minutes.
	if testrun.Nightly() && !testing.Short() {
		usual, from = 8, 1
	}
	seeds, first := number("FANFOLD_CHAOS_SEEDS", usual), number("FANFOLD_CHAOS_SEED", from)
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { chaos(t, uint64(seed)) })
		})
	}
}

func number(variable string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return n
	}
	return otherwise
}

func chaos(t *testing.T, seed uint64) {
	ids := []string{"n1", "n2", "n3"}
	c := &chaosWorld{world: newWorld(t, ids...), ids: ids, random: rand.New(rand.NewPCG(seed, 0)), cutOff: map[string]bool{}}
	for _, id := range ids {
		c.start(id, shortLog)
	}
	for range 60 {
		c.step()
	}
	for _, id := range ids {
		c.heal(id)
		if c.nodes[id].Node == nil {
			c.start(id, shortLog)
		}
	}
	leader := c.leader(ids...)
	c.until("a job is accepted again", func() bool {
		leader = c.leader(ids...)
		return c.trySubmit(leader)
	})
	c.until("all are equal", func() bool {
		for _, id := range ids {
			if c.nodes[id].Status().AppliedIndex < leader.Status().AppliedIndex {
				return false
			}
		}
		return true
	})
	c.sameHash(c.leader(ids...), ids...)
	for _, id := range ids {
		c.checkLog(id)
		for _, job := range c.acknowledged {
			if !c.hasJob(id, job) {
				t.Errorf("%s has lost job %s", id, job)
			}
		}
		if exits := c.exits(id); exits != nil {
			t.Errorf("%s exited with %v", id, exits)
		}
	}
}

type chaosWorld struct {
	*world
	ids          []string
	random       *rand.Rand
	cutOff       map[string]bool
	acknowledged []fsm.JobID
}

func (c *chaosWorld) step() {
	id := c.ids[c.random.IntN(len(c.ids))]
	n := c.nodes[id]
	switch action := c.random.IntN(21); {
	case action < 9:
		for range 1 + c.random.IntN(15) {
			for _, id := range c.ids {
				c.trySubmit(c.nodes[id])
			}
		}
	case action < 11:
		c.isolate(id)
		c.cutOff[id] = true
	case action < 13:
		for id := range c.cutOff {
			c.heal(id)
		}
		clear(c.cutOff)
	case n.Node == nil:
		c.start(id, shortLog)
	case action < 15:
		c.crash(id, c.random.IntN(2) == 0, c.random)
		if !c.cutOff[id] {
			c.heal(id)
		}
	case action < 16:
		c.stop(id)
	case action < 17:
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		_ = n.TransferLeadership(ctx, c.ids[c.random.IntN(len(c.ids))]) // most nodes do not lead
		cancel()
	case action < 18:
		data, err := fsm.EncodeEntry(1, nil)
		if err != nil {
			c.t.Fatal(err)
		}
		if i := n.instance.Load(); i != nil {
			for range 20 {
				go i.raft.Apply(data, 0)
			}
		}
	case action < 19:
		if c.allMembers() {
			c.stop(id)
			delete(c.nodes, id) // loses its disk
			c.start(id, shortLog)
		}
	default:
		time.Sleep(time.Duration(c.random.IntN(3000)) * time.Millisecond)
	}
	time.Sleep(time.Duration(c.random.IntN(300)) * time.Millisecond)
	synctest.Wait()
}

// allMembers reports whether one disk may be lost: all nodes are voters, and all know it.
// hashicorp/raft refuses its vote to a node that is not a voter in its own configuration, so a
// lagging node and a new voter would wait forever once the third node's disk is gone.
func (c *chaosWorld) allMembers() bool {
	for _, id := range c.ids {
		n := c.nodes[id]
		if n.Node == nil || n.ClusterID() == "" || n.currentIdentity().Joining || c.voters(id) != len(c.ids) {
			return false
		}
	}
	return true
}

// trySubmit submits a job if the node leads, and records it if it is acknowledged.
func (c *chaosWorld) trySubmit(n *testNode) bool {
	if n.Node == nil {
		return false
	}
	e, ok := n.Leading()
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(c.ctx, 2*time.Second)
	defer cancel()
	id := fsm.JobID(ulid.Make())
	answers, _, err := e.Submit(ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}}})
	if err != nil || answers[0].Refusal != nil {
		return false
	}
	c.acknowledged = append(c.acknowledged, id)
	return true
}
