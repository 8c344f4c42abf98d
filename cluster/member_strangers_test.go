package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// growAndLoseFirstDisk grows a cluster from n1, which has neither Peers nor Join, and then takes n1's disk.
func (w *wiredWorld) growAndLoseFirstDisk() (cluster string, job fsm.JobID) {
	first := w.startAll("n1")
	w.join("n2", "n1")
	w.join("n3", "n1")
	job, _ = w.submit(first)
	cluster = first.ClusterID()
	w.stop("n1")
	delete(w.nodes, "n1")
	w.leader("n2", "n3")
	return cluster, job
}

func TestStrangers_TheFirstNodeIsUnreadyAndTheMembersKeepRunning(t *testing.T) {
	inWiredWorlds(t, nil, func(t *testing.T, w *wiredWorld) {
		cluster, job := w.growAndLoseFirstDisk()
		w.stop("n2")
		w.stop("n3")
		stray := w.startAll("n1") // nothing tells it of its former cluster
		w.start("n2", joining("n1:2"))
		w.start("n3", joining("n1:2"))
		w.keepRunning("n1", "n2", "n3")
		leader := w.leader("n2", "n3")
		w.submit(leader)
		w.settle(leader.id, "n2", "n3")
		if why := stray.Unready(); !strings.Contains(why, cluster) || !strings.Contains(why, "--join") {
			t.Errorf("the first node's reason to be unready: %q", why)
		}
		if s := stray.Status(); s.ClaimedBy != cluster || !s.BootstrapsAlone || leader.Status().BootstrapsAlone {
			t.Errorf("the first node is claimed by %q, and bootstraps alone: %t", s.ClaimedBy, s.BootstrapsAlone)
		}
		_, err := stray.AddNode(w.ctx, "copy", "copy:1", "copy:2", emptyNode)
		refused(t, err, fsm.CodeNotFound, cluster)

		// Once it is not called any more, it is a cluster like any other. Even the last member of the
		// first cluster does not exit for having it in Join.
		w.remove("n1", "n2", "n3")
		w.until("the first node is ready", func() bool { return stray.Unready() == "" })
		w.remove("n3", "n2", "n3")
		w.endsRemoved(w.nodes["n3"])
		w.stop("n2")
		w.start("n2", joining("n1:2"))
		w.keepRunning("n2")
		if !w.hasJob(w.leader("n2").id, job) {
			t.Error("the job is lost")
		}
	})
}

func TestStrangers_AFirstNodeThatIsCalledAtOnceNeitherVotesNorServes(t *testing.T) {
	testrun.Slow(t)
	inWiredWorlds(t, nil, func(t *testing.T, w *wiredWorld) {
		cluster, job := w.growAndLoseFirstDisk()
		for _, peers := range [][]Peer{nil, {w.peer("n1")}} {
			stray := w.start("n1", func(c *Config) { c.Peers = peers })
			w.keepRunning("n1", "n2", "n3")
			w.network.Cut("n1", "n2") // the end of the calls must not release it
			w.network.Cut("n1", "n3")
			time.Sleep(claimTTL + 2*membershipPollInterval)
			_, serves := stray.Leading()
			if serves || stray.ClusterID() != "" || !strings.Contains(stray.Unready(), cluster) {
				t.Errorf("with peers %v, it serves: %t, in cluster %q; unready: %q",
					peers, serves, stray.ClusterID(), stray.Unready())
			}
			w.network.Heal()
			w.stop("n1")
			delete(w.nodes, "n1")
		}

		// Its advice works.
		w.join("n1", "n2")
		if !w.hasJob("n1", job) {
			t.Error("the job is missing")
		}
	})
}
