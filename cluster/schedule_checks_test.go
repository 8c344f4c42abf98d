package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// machineZones returns a host database of the given release, in which Berlin has the rules of the
// zone like.
func machineZones(t *testing.T, release, like string) func() tzdata.Database {
	rules, err := tzdata.Load(like)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, data := range map[string][]byte{"tzdata.zi": []byte("# version " + release + "\n"), "Europe/Berlin": rules} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return func() tzdata.Database { return tzdata.NewestOf(dir) }
}

// Each host has different rules. The states must stay equal, and a leader with older rules must
// change nothing.
func TestZones_SchedulesFollowTheNewestRulesOfALeader(t *testing.T) {
	databases := map[string]func() tzdata.Database{
		"n1": machineZones(t, "2001a", "Asia/Tokyo"), "n2": machineZones(t, "2098a", "Europe/London"), "n3": machineZones(t, "2099a", "Europe/Athens"),
	}
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id, func(c *Config) { c.zones = databases[id] })
		}
		lead := func(id string) *testNode {
			for w.leader(ids...).cfg.NodeID != id {
				_ = w.leader(ids...).TransferLeadership(w.ctx, id) // retried if it fails
			}
			return w.leader(ids...)
		}
		release := func(n *testNode) string {
			v := n.replica.Machine().View()
			defer v.Close()
			s, err := v.Schedule("default", "s")
			if err != nil {
				t.Fatal(err)
			}
			return s.ZoneRelease
		}
		leader := lead("n1")
		rules, from, err := databases["n1"]().Load("Europe/Berlin")
		if err != nil {
			t.Fatal(err)
		}
		e, _ := leader.Leading()
		if _, _, err := e.SetSchedule(w.ctx, &fsmpb.SetSchedule{Namespace: "default", Name: "s", Cron: "0 6 * * *", Zone: "Europe/Berlin",
			ZoneData: rules, ZoneRelease: from, Graph: oneStep, Input: &fsmpb.Value{Inline: []byte("1")}}); err != nil {
			t.Fatal(err)
		}
		if got := release(leader); got != tzdata.Release {
			t.Errorf("set by a machine that has an old release, the schedule goes by %q; want that of the program", got)
		}
		for _, to := range []struct{ id, want string }{{"n2", "2098a"}, {"n3", "2099a"}, {"n2", "2099a"}, {"n1", "2099a"}} {
			leader = lead(to.id)
			w.until("the schedule goes by "+to.want, func() bool { return release(leader) == to.want })
			w.sameHash(leader, ids...)
		}
	})
}
