package cluster

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// checkedWorld is a cluster that compares about three jobs a second, and whose replicas can be made
// to store a wrong input.
type checkedWorld struct {
	*world
	ids    []string
	faults map[string]*atomic.Pointer[string]
}

func newCheckedWorld(t *testing.T, ids ...string) *checkedWorld {
	w := &checkedWorld{newWorld(t, ids...), ids, map[string]*atomic.Pointer[string]{}}
	for _, id := range ids {
		w.faults[id] = new(atomic.Pointer[string])
		w.startChecked(id)
	}
	var index uint64
	for range 12 {
		_, index = w.submit(w.leader(ids...))
	}
	w.caughtUp(index, ids...)
	return w
}

func (w *checkedWorld) startChecked(id string) {
	w.start(id, func(c *Config) {
		c.StateCheckInterval, c.stateCheckBytes, c.CheckInvariants = time.Second, 600, false
		c.OnCommand = func(cmd *fsmpb.Command) {
			if input := w.faults[id].Load(); input != nil && cmd.GetSubmitJob() != nil {
				cmd.GetSubmitJob().Input = &fsmpb.Value{Inline: []byte(*input)}
			}
		}
	})
}

// corrupt submits one job, whose input each of the given nodes stores differently. No counter
// changes, so only the range that contains the job differs.
func (w *checkedWorld) corrupt(ids ...string) {
	w.diverges = true
	for i, id := range ids {
		w.faults[id].Store(new(string(rune('2' + i))))
	}
	_, index := w.submit(w.leader(w.ids...))
	w.caughtUp(index, ids...)
	for _, id := range ids {
		w.faults[id].Store(nil)
	}
}

func (w *checkedWorld) others(id string) (ids []string) {
	for _, other := range w.ids {
		if other != id {
			ids = append(ids, other)
		}
	}
	return ids
}

func (w *checkedWorld) awaitDiverged(id string) {
	w.t.Helper()
	w.until(id+" has diverged", func() bool { return w.nodes[id].Status().DivergedIndex != 0 })
}

// wantHealthy waits for a check that the nodes pass.
func (w *checkedWorld) wantHealthy(ids ...string) {
	w.t.Helper()
	for _, id := range ids {
		n := w.nodes[id]
		before := n.Status().AppliedIndex
		w.until(id+" has passed a check", func() bool { return n.Status().VerifiedIndex > before && n.Unready() == "" })
		if s := n.Status(); s.DivergedIndex != 0 || s.DisputedIndex != 0 {
			w.t.Errorf("%s is healthy, but diverged at %d and disputed at %d", id, s.DivergedIndex, s.DisputedIndex)
		}
	}
}

func TestStateCheck_DivergedFollowerIsUnreadyAndKeepsVoting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		w.wantHealthy(w.ids...)
		leader := w.leader(w.ids...).id
		bad, good := w.others(leader)[0], w.others(leader)[1]
		w.corrupt(bad)
		w.awaitDiverged(bad)
		w.wantHealthy(leader, good)

		w.stop(bad)
		w.startChecked(bad)
		time.Sleep(20 * time.Second) // virtual: ranges that match must not clear the verdict
		if why := w.nodes[bad].Unready(); !strings.Contains(why, "differs from the majority") || !strings.Contains(why, "move /data aside") {
			t.Errorf("after a restart, %s is unready because of %q", bad, why)
		}
		if err := w.nodes[leader].TransferLeadership(w.ctx, bad); err == nil || !strings.Contains(err.Error(), "diverged") {
			t.Errorf("transfer to the diverged node: %v", err)
		}

		w.stop(leader) // the election and the next commit need the diverged node's vote
		w.submit(w.leader(good))
		w.startChecked(leader)

		w.stop(bad) // the remedy that it names
		delete(w.nodes, bad)
		w.startChecked(bad)
		w.until(bad+" votes again", func() bool { return w.leader(w.ids...).member(bad).Voter })
		w.wantHealthy(w.ids...)
		w.sameHash(w.leader(w.ids...), w.ids...)
	})
}

func TestStateCheck_DivergedLeaderGivesUpLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		bad := w.leader(w.ids...)
		healthy := w.others(bad.id)
		w.corrupt(bad.id)
		w.awaitDiverged(bad.id)
		leader := w.leader(healthy...)
		w.wantHealthy(healthy...)
		if bad.Unready() == "" {
			t.Error("the diverged node is ready")
		}

		// Only the diverged node has the newest entry, so it must win the next election.
		lagging := healthy[0]
		if lagging == leader.id {
			lagging = healthy[1]
		}
		w.isolate(lagging)
		job, index := w.submit(leader)
		w.caughtUp(index, bad.id)
		w.stop(leader.id)
		w.heal(lagging)
		w.until(lagging+" leads", func() bool {
			if _, leads := bad.Leading(); leads {
				t.Fatal("the diverged node answers as the leader")
			}
			_, leads := w.nodes[lagging].Leading()
			return leads
		})
		if !w.hasJob(lagging, job) {
			t.Error("the job that the diverged node had acknowledged is lost")
		}
	})
}

func TestStateCheck_MismatchWithoutMajorityCondemnsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		leader := w.leader(w.ids...).id
		bad, absent := w.others(leader)[0], w.others(leader)[1]
		w.stop(absent)
		w.corrupt(bad)
		w.until("a mismatch", func() bool { return w.nodes[leader].Status().DisputedIndex != 0 })
		for range 20 { // the mismatch must stay visible, not only once in each pass
			time.Sleep(time.Second)
			for _, id := range []string{leader, bad} {
				if s := w.nodes[id].Status(); s.DisputedIndex == 0 || s.DivergedIndex != 0 || w.nodes[id].Unready() != "" {
					t.Fatalf("%s: disputed at %d, diverged at %d, unready %q", id, s.DisputedIndex, s.DivergedIndex, w.nodes[id].Unready())
				}
			}
		}
		w.startChecked(absent)
		w.awaitDiverged(bad)
		w.wantHealthy(leader, absent)
	})
}

func TestStateCheck_ThreeDifferentStatesCondemnNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		w.corrupt(w.ids...)
		for _, id := range w.ids {
			w.until(id+" reports a mismatch", func() bool { return w.nodes[id].Status().DisputedIndex != 0 })
			if why := w.nodes[id].Unready(); why != "" {
				t.Errorf("%s is unready: %s", id, why)
			}
		}
	})
}

func TestStateCheck_WholeHashClearsTheVerdictOnlyIfItMatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		leader := w.leader(w.ids...)
		bad := w.nodes[w.others(leader.id)[0]]
		w.faults[bad.id].Store(new("2"))
		job, index := w.submit(leader)
		w.caughtUp(index, bad.id)
		w.awaitDiverged(bad.id)
		e, _ := leader.Leading()
		hashWholeState := func() {
			if _, err := e.HashState(w.ctx); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if hashWholeState(); bad.Unready() == "" {
			t.Fatal("the node is ready although its state differs")
		}
		if _, _, err := e.Cancel(w.ctx, job, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := e.Purge(w.ctx, job); err != nil {
			t.Fatal(err)
		}
		if hashWholeState(); bad.Unready() != "" {
			t.Errorf("the states match again, but: %s", bad.Unready())
		}
	})
}

// A suspended leader writes nothing by itself. A single node has nobody to ask.
func TestStateCheck_WritesNothingWhenItCannotCompare(t *testing.T) {
	for name, c := range map[string]struct {
		ids    []string
		change func(*Config)
	}{
		"before the upgrade is finished": {[]string{"n1", "n2", "n3"}, release08},
		"single node":                    {[]string{"n1"}, func(*Config) {}},
		"disabled":                       {[]string{"n1", "n2", "n3"}, func(c *Config) { c.StateCheckInterval = -1 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, c.ids...)
			for _, id := range c.ids {
				w.start(id, func(cfg *Config) {
					cfg.StateCheckInterval = time.Second
					cfg.OnCommand = func(cmd *fsmpb.Command) {
						if cmd.GetHashState() != nil {
							t.Errorf("%s: a check was proposed", name)
						}
					}
				}, c.change)
			}
			w.leader(c.ids...)
			time.Sleep(5 * time.Second)
		})
	}
}

func TestStateCheck_ARestartedNodeIsNotReadyBeforeItsVerdict(t *testing.T) {
	rarely := func(c *Config) { c.StateCheckInterval = time.Hour }
	wrongInputs := func(c *Config) {
		c.CheckInvariants = false
		c.OnCommand = func(cmd *fsmpb.Command) {
			if job := cmd.GetSubmitJob(); job != nil {
				job.Input = &fsmpb.Value{Inline: []byte("2")}
			}
		}
	}
	for _, isKilled := range []bool{false, true} { // a killed node has stored no state yet
		synctest.Test(t, func(t *testing.T) {
			ids := []string{"n1", "n2", "n3"}
			w := newWorld(t, ids...)
			w.diverges = true
			for _, id := range ids {
				w.start(id, rarely)
			}
			leader := w.leader(ids...)
			_, index := w.submit(leader)
			w.caughtUp(index, ids...)
			bad := w.others(leader, ids...)[0]
			if isKilled {
				w.crash(bad, true, nil)
				w.heal(bad)
			} else {
				w.stop(bad)
			}
			w.submit(leader)
			node := w.start(bad, rarely, wrongInputs)
			w.until(bad+" is found out", func() bool {
				if node.Unready() == "" {
					t.Fatalf("killed %v: %s is ready", isKilled, bad)
				}
				return node.divergedAt() != 0
			})
		})
	}
}

func TestCompareStates_NamesTheKeysAndKeepsTheLogs(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var mismatch error
	synctest.Test(t, func(t *testing.T) {
		w := newCheckedWorld(t, "n1", "n2", "n3")
		w.compareStates()
		w.corrupt(w.others(w.leader(w.ids...).id)[0])
		mismatch = CompareStates(w.running())
	})
	_, dir, hasLogs := strings.Cut(fmt.Sprint(mismatch), "logs are in ")
	if !hasLogs || !strings.Contains(mismatch.Error(), "\nkey ") {
		t.Fatalf("the error is %v, want keys and logs", mismatch)
	}
	if replay, err := ReplayLog(t.Context(), dir+"/n1", testLogger()); err != nil || replay.Commands < 13 {
		t.Errorf("the replay gives %+v and %v, want all 13 submissions", replay, err)
	}
}
