//go:build full && linux

package operatortest

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// nodeHosts are the machines that run a node at some time. The cluster has at most five.
var nodeHosts = []string{"a", "b", "c", "d", "e", "f"}

// exitRemoved is the exit code of a node that has learned of its removal.
const exitRemoved = 76

// TestMembership follows each procedure of docs/operations.md that changes the members, on a
// cluster with a secret. Meanwhile, Go and Python applications run jobs through nginx. None of them
// may notice more than a delay: no worker exits, no call is denied, and every job finishes.
func TestMembership(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	m := &membershipSite{guideSite: newGuideSite(t, "d", "e", "f", "lb", "app")}
	for _, procedure := range []struct {
		name   string
		follow func()
	}{
		{name: "start one node", follow: m.deploy},
		{name: "grow from one node to three", follow: m.growFromOne},
		{name: "maintain the leader", follow: m.maintainLeader},
		{name: "rebuild a follower", follow: func() { m.rebuild(m.follower()) }},
		{name: "rebuild the leader", follow: func() { m.rebuild(m.leader()) }},
		{name: "add a fourth node", follow: m.add},
		{name: "add a fifth node", follow: m.add},
		{name: "remove a follower of five", follow: func() { m.remove(m.follower()) }},
		{name: "remove the leader of four", follow: func() { m.remove(m.leader()) }},
		{name: "add a removed node again", follow: m.addAgain},
		{name: "add the other removed node again", follow: m.addAgain},
		{name: "remove the leader of five", follow: func() { m.remove(m.leader()) }},
		{name: "remove a follower of four", follow: func() { m.remove(m.follower()) }},
		{name: "replace a failed node under its ID", follow: m.replaceWithSameID},
		{name: "replace the failed leader by a new node", follow: m.replaceWithNewID},
		// This comes last, because the other procedures take a node's ID for its host's name.
		{name: "change the leader's addresses", follow: m.moveLeader},
	} {
		t.Log(time.Now().Format(time.TimeOnly), procedure.name) // to find the place in the logs
		procedure.follow()
		m.awaitMembers()
		m.checkShops(procedure.name)
	}
	for _, s := range m.shops {
		t.Logf("%s: %d jobs finished", s.client.name, s.client.logged(jobFinished))
	}
}

// membershipSite is the machines of TestMembership.
type membershipSite struct {
	*guideSite
	removed []string // the IDs that the cluster rejects until they are added again
	shops   []*shop
}

func (m *membershipSite) deploy() {
	m.must(m.office.command(m.quote("operations.md", "fanfold secret create")))
	m.must(m.office.command(m.quote("operations.md", "mkdir -p certs")))
	m.members = []string{"a"}
	m.startMember("a")
	m.awaitReady("a")
	m.must(m.admin("token create root --role admin"))
	m.startProxy()
	m.isolateApplications()
	m.startShops()
}

// startMember starts a node with the present list of hosts, and whatever data its machine has.
func (m *membershipSite) startMember(name string) {
	m.installOn(m.hosts[name], "/etc/fanfold/secret")
	m.serve(m.hosts[name], "fanfold server --data /var/lib/fanfold"+m.clusterFlags())
}

func (m *membershipSite) stopMember(name string) {
	m.check(m.hosts[name].service.Process.Signal(syscall.SIGTERM))
	m.awaitExit(name, 0)
}

func (m *membershipSite) awaitExit(name string, want int) {
	h := m.hosts[name]
	m.await(name+" to exit", h.hasExited)
	if got := h.service.ProcessState.ExitCode(); got != want {
		m.t.Fatalf("%s exited with %d, want %d", name, got, want)
	}
}

// awaitMembers asks each node too, because the status counts a voter for a while after it has
// failed.
func (m *membershipSite) awaitMembers() {
	for _, name := range m.members {
		m.awaitReady(name)
	}
	if len(m.members) > 1 {
		m.awaitVoters()
	}
}

func (m *membershipSite) awaitReady(name string) {
	folder, err := certs.Open(filepath.Join(m.office.dir, "certs"))
	m.check(err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: folder.Current().Roots}}
	client := &http.Client{Transport: transport, Timeout: 5 * time.Second}
	defer client.CloseIdleConnections()
	m.await(name+" to be ready", func() bool {
		response, err := client.Get("https://" + name + ":7400/readyz")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}

func (m *membershipSite) follower() string { return without(m.members, m.leader())[0] }

// unused returns a machine whose name the cluster has never had as an ID.
func (m *membershipSite) unused() string {
	return without(nodeHosts, slices.Concat(m.members, m.removed)...)[0]
}

func without(names []string, unwanted ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(unwanted, name) })
}

func (m *membershipSite) add() {
	name := m.unused()
	m.members = append(m.members, name)
	m.startMember(name)
}

func (m *membershipSite) growFromOne() {
	for range 2 {
		m.add()
		m.awaitMembers()
	}
	for _, name := range m.members {
		m.stopMember(name)
		m.startMember(name)
		m.awaitMembers()
	}
}

func (m *membershipSite) maintainLeader() {
	name := m.leader()
	m.must(m.admin("cluster transfer"))
	m.stopMember(name)
	m.checkShops("while " + name + " is stopped")
	m.startMember(name)
}

func (m *membershipSite) rebuild(name string) {
	m.destroy(name)
	m.startMember(name)
}

// remove removes a running node, which forwards the proxy's calls until it learns of that.
func (m *membershipSite) remove(name string) {
	m.must(m.admin("cluster remove " + name))
	m.forget(name)
}

// forget waits for a removed node to exit, and empties its machine.
func (m *membershipSite) forget(name string) {
	m.members = without(m.members, name)
	m.removed = append(m.removed, name)
	m.awaitExit(name, exitRemoved)
	m.destroy(name)
}

// addAgain rebuilds a removed node. It gets calls before the operator has admitted it.
func (m *membershipSite) addAgain() {
	name := m.removed[0]
	m.removed = m.removed[1:]
	m.members = append(m.members, name)
	m.startMember(name)
	m.await(name+" to listen", func() bool { return listens(name + ":7400") })
	m.checkShops("before " + name + " is added again")
	m.must(m.admin(fmt.Sprintf("cluster add %s=%[1]s:7401/%[1]s:7400", name)))
}

func listens(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func (m *membershipSite) replaceWithSameID() {
	name := m.follower()
	m.destroy(name)
	command := m.program(m.office, "replace")
	m.serve(command, "fanfold cluster replace "+name+" --by "+name+m.clusterFlags())
	m.await("the request to start "+name, func() bool { return command.logged("to join: start it") > 0 })
	m.startMember(name)
	m.await("cluster replace to finish", command.hasExited)
	if state := command.service.ProcessState; !state.Success() {
		m.t.Fatalf("cluster replace ended with %v", state)
	}
}

// replaceWithNewID ends with the failed machine coming back to life, unaware of its removal.
func (m *membershipSite) replaceWithNewID() {
	dead := m.leader()
	successor := m.unused()
	m.hosts[dead].kill()
	m.add()
	m.must(m.admin("cluster replace " + dead + " --by " + successor + " --timeout " + guideTimeout.String()))
	m.startMember(dead)
	m.forget(dead)
}

// moveLeader moves the leader's directory to a machine with another name and address.
func (m *membershipSite) moveLeader() {
	id := m.leader()
	host := m.removed[0]
	m.stopMember(id)
	m.must(m.hosts[id].command("mv /var/lib/fanfold ../" + host))
	m.members = append(without(m.members, id), host)
	m.startMember(host)
	m.await(id+" to be a member at "+host, func() bool { return strings.Contains(m.status(), host+":7400") })
}
