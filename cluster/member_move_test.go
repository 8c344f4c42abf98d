package cluster

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The node that has moved lacks entries, so the other one must win, and must find it first.
func TestMove_IsFoundWithoutALeader(t *testing.T) {
	ids := []string{"n1", "n2", "n3"}
	inWiredWorlds(t, ids, func(t *testing.T, w *wiredWorld) {
		leader := w.startAll(ids...)
		followers := w.others(leader, ids...)
		mover := followers[0]
		w.stop(mover)
		_, index := w.submit(leader)
		w.stop(leader.id)

		w.start(mover, w.movedTo("elsewhere"))
		w.leader(followers...)
		w.caughtUp(index, mover)
	})
}

func TestMove_ACopyDoesNotDisplaceARunningMember(t *testing.T) {
	ids := []string{"n1", "n2"}
	inWiredWorlds(t, ids, func(t *testing.T, w *wiredWorld) {
		w.startAll(ids...)
		n2At := func(host string) peerReport {
			status := &apiv1.ClusterStatusResponse{NodeId: "n2", Advertised: string(w.address(host))}
			return peerReport{ClusterStatusResponse: status}
		}
		i := w.nodes["n1"].instance.Load()
		i.node.overrideAddresses(i, []peerReport{n2At("n2"), n2At("copy")})
		if id := i.addresses.IDAt(w.address("copy")); id != "" {
			t.Errorf("%s is called at the address of its copy", id)
		}
	})
}

// movedTo gives a node the addresses of another host.
func (w *wiredWorld) movedTo(host string) func(*Config) {
	return func(c *Config) {
		c.APIListener.Close()
		c.RaftAddress = host + ":1"
		c.RaftAdvertise = c.RaftAddress
		c.APIAdvertise = host + ":2"
		var err error
		if c.APIListener, err = w.network.Listen(c.APIAdvertise); err != nil {
			w.t.Fatal(err)
		}
	}
}
