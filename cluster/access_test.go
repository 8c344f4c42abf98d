package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// noticeTime is how long a node may take to hear from the others that tokens exist.
const noticeTime = 4 * time.Second

// withAndWithoutTLS runs a test twice, each time in virtual time.
func withAndWithoutTLS(t *testing.T, test func(t *testing.T, secure bool)) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls=%t", secure), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, secure) })
		})
	}
}

// cell is a caller and a route.
type cell struct {
	by caller
	to route
}

func (c cell) String() string { return fmt.Sprintf("%s %s by %s", c.to, c.to.body, c.by.name) }

// accessTable holds the leader's verdicts, against which the other nodes are checked.
type accessTable struct {
	*accessWorld
	cells     []cell
	reference []verdict
}

// pairing chooses the cells of a table.
type pairing func(routes []route, callers []caller) []cell

// sample is the pairing of the default run, for which all pairs take too long. Each route gets one
// caller, in turn, and the routes that reveal or change the most get all.
func sample(routes []route, callers []caller) (cells []cell) {
	always := []string{"/backup", "/metrics", "/ui/jobs", "/v1/jobs", rpcPath + "CreateToken", briefStatus.path}
	for i, r := range routes {
		for j, by := range callers {
			if slices.Contains(always, r.path) || i%len(callers) == j {
				cells = append(cells, cell{by: by, to: r})
			}
		}
	}
	return cells
}

// askAll makes the chosen calls at once, because a follower waits for a token that it does not know.
func (a *accessTable) askAll(node string, chosen func(i int) bool, check func(i int, v verdict, response string)) {
	var calls sync.WaitGroup
	room := make(chan struct{}, 200) // a connection has 1,000 streams
	for i, c := range a.cells {
		if !chosen(i) {
			continue
		}
		room <- struct{}{}
		calls.Go(func() {
			v, response := a.ask(node, c.by, c.to)
			check(i, v, response)
			<-room
		})
	}
	calls.Wait()
}

func everyCell(int) bool { return true }

// nodeState is a condition into which a node is brought.
type nodeState struct {
	name string
	// missed are the callers whose revocation the node has missed. It serves its own old state to
	// them, which security-rules.md lists as an exception.
	missed []string
	// lacksTokens says that anyone may read its brief status, which is listed too.
	lacksTokens bool
}

// check asserts that a node allows nothing that the leader denies, and that those calls have no
// effect.
func (a *accessTable) check(node string, state nodeState) {
	a.t.Helper()
	before := a.effects()
	var mu sync.Mutex
	var wrong []string
	deniedByLeader := func(i int) bool { return a.reference[i] == denied }
	a.askAll(node, deniedByLeader, func(i int, v verdict, response string) {
		c := a.cells[i]
		brief := state.lacksTokens && c.to == briefStatus
		stale := (c.to.local || c.to.public) && slices.Contains(state.missed, c.by.name)
		if v == allowed && !brief && !stale {
			mu.Lock()
			defer mu.Unlock()
			wrong = append(wrong, fmt.Sprintf("%.120s: %s", c, response))
		}
	})
	if len(wrong) > 0 {
		slices.Sort(wrong)
		examples := strings.Join(wrong[:min(len(wrong), 10)], "\n")
		a.t.Errorf("a node that %s allows %d calls that the leader denies, such as:\n%s", state.name, len(wrong), examples)
	}
	if after := a.effects(); after != before {
		a.t.Errorf("denied calls at a node that %s changed the cluster from %s to %s", state.name, before, after)
	}
}

// effects summarizes what callers have done to the cluster. A hash of the state would change with
// time alone.
func (a *accessTable) effects() string {
	leader := a.leaderID()
	if leader == "" {
		return ""
	}
	view := a.nodes[leader].Machine().View()
	defer view.Close()
	newest := a.admin(leader, "ListAudit", `{"pageSize":1}`)
	_, position, _ := strings.Cut(newest, `"nextPageToken"`)
	position, _, _ = strings.Cut(position, ",")
	return fmt.Sprintf("%d jobs and audit position %s", view.Counters().JobsSubmitted, position)
}

// checkSame asserts that a healthy node treats every call as the leader does.
func (a *accessTable) checkSame(node, state string) {
	a.askAll(node, everyCell, func(i int, v verdict, response string) {
		c := a.cells[i]
		forwardedTwice := c.by.header != nil && c.to.public // only the leader serves webhooks and links
		if v != a.reference[i] && !forwardedTwice {
			a.t.Errorf("a node that %s: %.120s is %s, but %s at the leader: %s", state, c, v, a.reference[i], response)
		}
	})
}

// createCallers creates the tokens of every kind of caller. strangers must be denied every route that
// is not public, once revokeCallers has run.
func (a *accessTable) createCallers(leader string) (members, strangers []caller) {
	members = []caller{a.createToken(leader, "root", "admin", "")}
	for _, role := range []string{"read", "submit", "work", "operate", "backup", "join"} {
		members = append(members, a.createToken(leader, role, role, ""))
	}
	members = append(members,
		a.createToken(leader, "namespace-scope", "operate", `,"namespaces":["eu"]`),
		a.createToken(leader, "queue-scope", "operate", `,"queues":["mail"]`))
	expiry := fmt.Sprintf(`,"expiresMs":%d`, time.Now().Add(time.Second).UnixMilli())
	strangers = []caller{
		{name: "no token"},
		{name: "unknown", token: "unknown"},
		a.createToken(leader, "expired", "admin", expiry),
		a.createToken(leader, "revoked", "operate", ""),
		a.createToken(leader, "replaced", "operate", ""),
		// This is what a follower of release 0.5 sends for any caller while it lacks the tokens.
		{name: "old follower", certificate: "n1", header: http.Header{"X-Fanfold-Forwarded": {"1"}}},
	}
	if a.certs != "" {
		members = append(members, caller{name: "node", certificate: "n1"})
		strangers = append(strangers,
			caller{name: "no certificate", token: "root", certificate: "."},
			caller{name: "removed node", certificate: "gone"})
	}
	return members, strangers
}

func (a *accessTable) revokeCallers(leader string) {
	a.revokeToken(leader, "revoked")
	a.revokeToken(leader, "replaced")
	a.admin(leader, "CreateToken", tokenRequest("replaced", "new secret", "operate", ""))
}

// askLeader fills in the reference, and checks it against what is known without a table of roles.
// TestPermits_EveryCallHasARow checks the roles.
func (a *accessTable) askLeader(leader string, strangers []caller) {
	a.reference = make([]verdict, len(a.cells))
	a.askAll(leader, everyCell, func(i int, v verdict, response string) {
		a.reference[i] = v
		c := a.cells[i]
		stranger := slices.ContainsFunc(strangers, func(s caller) bool { return s.name == c.by.name })
		want := v
		switch {
		case c.by.name == "no certificate" && c.to.public, c.by.name == "removed node" && c.to.public:
			// some public paths need a certificate
		case c.by.name == "removed node" && c.to == briefStatus:
			want = allowed // it gets only the members' IDs, from which it learns that it was removed
		case c.to.public, c.by.name == "root", c.by.name == "node":
			want = allowed
		case stranger, v == unavailable:
			want = denied
		}
		if v != want {
			a.t.Errorf("at the leader, %.120s is %s, want %s: %s", c, v, want, response)
		}
	})
}

// What the leader rejects, no node allows, whatever state it is in.
func TestAccess_NoNodeAllowsWhatTheLeaderRejects(t *testing.T) { checkEveryState(t, sample) }

func checkEveryState(t *testing.T, cross pairing) {
	routes := allRoutes(t)
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		a := &accessTable{accessWorld: newAccessWorld(t, secure, "n1", "n2", "n3")}
		leader, follower, node := a.three()
		a.start("gone", func(c *Config) { c.Peers, c.Join = nil, []string{leader + ":2"} })
		a.settle(leader, "gone")
		a.submit(a.nodes[leader])

		a.lag(node)
		members, strangers := a.createCallers(leader)
		a.cells = cross(routes, slices.Concat(members, strangers))
		a.revokeCallers(leader)
		a.admin(leader, "RemoveNode", `{"id":"gone"}`)
		a.stop("gone")
		time.Sleep(noticeTime)
		a.askLeader(leader, strangers)
		a.settle(leader, follower)
		a.checkSame(follower, "follows")
		behind := nodeState{name: "missed the first token", missed: []string{"removed node"}, lacksTokens: true}
		a.check(node, behind)
		a.restartAlone(node)
		behind.name = "missed the first token, and restarted alone"
		a.check(node, behind)

		// The same secrets become valid again, and the node misses their second revocation.
		a.reconnect(node)
		a.release(node)
		a.revokeToken(leader, "replaced")
		a.createToken(leader, "revoked", "operate", "")
		a.createToken(leader, "replaced", "operate", "")
		a.settle(leader, node)
		a.lag(node)
		a.revokeCallers(leader)
		a.check(node, nodeState{name: "missed the revocations", missed: []string{"revoked", "replaced"}})
		a.release(node)
		a.settle(leader, node)
		a.restartAlone(node)
		a.check(node, nodeState{name: "restarted alone"})

		a.stop(node)
		delete(a.nodes, node)
		a.reconnect(node)
		a.lag(node)
		a.start(node, func(c *Config) { c.Token = "root" }) // as if the operator had exported it
		a.until("it knows the leader", func() bool { _, known := a.nodes[node].LeaderAPI(); return known })
		a.check(node, nodeState{name: "replaces its disk", missed: []string{"removed node"}, lacksTokens: true})
		a.release(node)
		a.settle(leader, node)

		a.restore(leader)
		a.check("copy", nodeState{name: "was restored"})
	})
}

// restore replaces the cluster with one node that is restored from its backup.
func (a *accessTable) restore(leader string) {
	status, snapshot := a.call(leader, caller{token: "root"}, route{path: "/backup"})
	for id := range a.nodes {
		a.stop(id)
	}
	to := Restore{NodeID: "copy", DataDir: a.t.TempDir(), RaftAddress: "copy:1", APIAddress: "copy:2", Logger: testLogger()}
	if _, err := to.Run(strings.NewReader(snapshot)); err != nil {
		a.t.Fatalf("restore a backup with status %d: %v", status, err)
	}
	mustResume(a.t, to.DataDir)
	a.start("copy", func(c *Config) {
		c.Peers = nil
		c.DataDir = to.DataDir
		c.FS = vfs.Default
		c.OpenLogs = WALLogs
	})
	a.leader("copy")
}

// Until a removed node exits, it forwards the calls of applications. SDKs give up on UNAUTHENTICATED.
func TestAccess_ARemovedNodeGetsNoApplicationDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, true, "n1", "n2", "n3")
		leader, _, _ := w.three()
		w.start("gone", func(c *Config) { c.Peers, c.Join = nil, []string{leader + ":2"} })
		w.settle(leader, "gone")
		app := w.createToken(leader, "root", "admin", "")
		w.settle(leader, "gone")
		w.lag("gone") // so that it does not learn of its removal from the log
		w.admin(leader, "RemoveNode", `{"id":"gone"}`)

		list := route{path: rpcPath + "ListJobs", body: "{}"}
		await := route{path: rpcPath + "AwaitJobs", body: "{}", kind: streamKind}
		for _, r := range []route{list, await} {
			if _, body := w.call("gone", app, r); !strings.Contains(body, "is no longer a member") {
				t.Errorf("%s through the removed node: got %.300q, want NO_LEADER from the leader", r.path, body)
			}
			if got, response := w.ask("gone", app, r); got != unavailable {
				t.Errorf("%s through the removed node is %s, want %s: %s", r.path, got, unavailable, response)
			}
			if got, response := w.ask(leader, caller{certificate: "gone"}, r); got != denied {
				t.Errorf("%s by the removed node is %s, want %s: %s", r.path, got, denied, response)
			}
		}
	})
}
