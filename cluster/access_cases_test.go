package cluster

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var (
	stranger   = caller{name: "no token"}
	submitJob  = route{path: "/v1/jobs", body: `{"task":"t"}`}
	listTokens = route{path: rpcPath + "ListTokens", body: "{}"}
	ownMetrics = route{path: "/metrics", local: true}
)

func (w *accessWorld) want(want verdict, node string, by caller, r route) {
	w.t.Helper()
	if got, response := w.ask(node, by, r); got != want {
		w.t.Errorf("%s by %s at %s is %s, want %s: %s", r, by.name, node, got, want, response)
	}
}

// No state of a node makes a cluster without tokens deny a call, or withhold what the node has.
func TestAccess_AClusterWithoutTokensServesEveryone(t *testing.T) { checkWithoutTokens(t, sample) }

func checkWithoutTokens(t *testing.T, cross pairing) {
	routes := allRoutes(t)
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		a := &accessTable{accessWorld: newAccessWorld(t, secure, "n1", "n2", "n3")}
		a.cells = cross(routes, []caller{stranger, {name: "unknown", token: "unknown"}})
		leader, follower, node := a.three()
		a.submit(a.nodes[leader])
		check := func(id, state string, needed func(route) bool) {
			chosen := func(i int) bool { return needed(a.cells[i].to) }
			a.askAll(id, chosen, func(i int, v verdict, response string) {
				if v != allowed {
					t.Errorf("a node that %s: %.120s is %s: %s", state, a.cells[i], v, response)
				}
			})
		}
		local := func(r route) bool { return (r.local && !strings.HasPrefix(r.path, "/ui/")) || r.path == "/ui/jobs" }
		check(follower, "follows", func(route) bool { return true })

		a.lag(node)
		a.submit(a.nodes[leader])
		a.crash(node, true, nil)
		a.heal(node)
		a.start(node)
		a.until("it knows the leader", func() bool { _, known := a.nodes[node].LeaderAPI(); return known })
		check(node, "is catching up", func(r route) bool {
			return local(r) || r.path == submitJob.path || (r.path == "/backup" && r.relayed)
		})

		a.restartAlone(node)
		time.Sleep(noticeTime)
		check(node, "restarted alone", local)
	})
}

// A node that has heard of tokens must not wait for them for ever if they are all revoked.
func TestAccess_ANodeThatMissedAllTokensOpensWithTheCluster(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1", "n2", "n3")
		leader, follower, node := w.three()
		w.lag(node)
		w.createToken(leader, "root", "admin", "")
		time.Sleep(noticeTime)
		w.want(unavailable, node, stranger, ownMetrics)
		w.want(unavailable, node, stranger, route{path: "/readyz"})
		w.settle(leader, follower)
		w.lag(follower) // it keeps the token, which must not count against the leader's word
		w.release(node)
		w.revokeLastToken(leader, "root")
		time.Sleep(noticeTime)
		w.want(allowed, node, stranger, ownMetrics)
		w.want(allowed, node, stranger, submitJob)
	})
}

// The log may hold a time without tokens between two times with them.
func TestAccess_ANodeThatReplaysTheLastRevocationStaysClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, true, "n1", "n2", "n3")
		leader, _, node := w.three()
		w.createToken(leader, "root", "admin", "")
		w.settle(leader, node)
		w.lag(node)
		w.revokeLastToken(leader, "root")
		revoked, _ := w.nodes[leader].Machine().Applied()
		w.createToken(leader, "root", "admin", "")
		w.lagAfter(node, revoked)
		w.caughtUp(revoked, node)
		if w.nodes[node].Machine().Tokens() != nil {
			t.Fatal("the node has gone past the time without tokens")
		}
		w.want(unavailable, node, stranger, ownMetrics)
	})
}

// Callers must not notice that a follower has the revocation of the last token confirmed.
func TestAccess_FollowersOpenAtOnceWithTheLastRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, false, "n1", "n2", "n3")
		leader, follower, _ := w.three()
		w.createToken(leader, "root", "admin", "")
		w.settle(leader, follower)
		w.revokeLastToken(leader, "root")
		revoked, _ := w.nodes[leader].Machine().Applied()
		w.caughtUp(revoked, follower)
		w.want(allowed, follower, stranger, submitJob)
	})
}

// A call that was admitted before the first token gains nothing by arriving slowly.
func TestAccess_ASlowCallIsNotCoveredByTheFirstToken(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1", "n2", "n3")
		leader, follower, _ := w.three()
		create := route{path: rpcPath + "CreateToken", body: tokenRequest("mine", "mine", "admin", "")}
		job, _ := w.submit(w.nodes[leader])
		explain := route{path: rpcPath + "ExplainTask", body: `{"id":"` + job.String() + `"}`}
		var calls sync.WaitGroup
		bodiesArrive := make(chan struct{})
		for _, node := range []string{leader, follower} {
			for _, r := range []route{create, explain} {
				body, sender := io.Pipe()
				calls.Go(func() {
					<-bodiesArrive
					_, _ = io.WriteString(sender, r.body)
					sender.Close()
				})
				calls.Go(func() {
					res, err := w.open(w.ctx, node, stranger, r, body)
					if err != nil {
						t.Error(err)
						return
					}
					res.Body.Close()
					if res.StatusCode != http.StatusServiceUnavailable {
						t.Errorf("%s at %s: %s", r, node, res.Status)
					}
				})
			}
		}
		synctest.Wait()
		w.createToken(leader, "root", "admin", "")
		w.settle(leader, follower)
		close(bodiesArrive)
		calls.Wait()
		w.want(denied, leader, caller{token: "mine"}, listTokens)
	})
}

// ends reports whether a request stays open until end is called, and is closed soon after.
func (w *accessWorld) ends(node string, by caller, r route, end func()) bool {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, 40*time.Second)
	defer cancel()
	res, err := w.open(ctx, node, by, r, nil)
	if err != nil || res.StatusCode != http.StatusOK {
		w.t.Fatalf("%s: %v, %v", r, res, err)
	}
	defer res.Body.Close()
	closed := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, res.Body)
		close(closed)
	}()
	if !sleep(closed, 6*time.Second) {
		w.t.Fatalf("%s has ended too early", r)
	}
	end()
	return !sleep(closed, 10*time.Second)
}

func TestAccess_StreamsEndWhenTheirCallerIsNoLongerAdmitted(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1", "n2", "n3")
		leader, follower, node := w.three()
		job, _ := w.submit(w.nodes[leader])
		firstToken := func() { w.createToken(leader, "root", "admin", "") }
		if !w.ends(follower, stranger, route{path: "/ui/jobs?live"}, firstToken) {
			t.Error("a page that was opened before the first token is still updated")
		}

		ci := w.createToken(leader, "ci", "read", "")
		w.settle(leader, node)
		w.lag(node)
		watch := route{path: rpcPath + "WatchJob", kind: streamKind, body: `{"id":"` + job.String() + `"}`}
		if !w.ends(node, ci, watch, func() { w.revokeToken(leader, "ci") }) {
			t.Error("a stream through a follower that missed the revocation stays open")
		}
	})
}

// The node secret changes with the admin tokens. A follower that has the old one must neither be
// trusted, nor tell valid callers that their token is wrong: a worker would exit.
func TestAccess_AnOutdatedNodeSecretMakesTheFollowerUnavailable(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1", "n2", "n3")
		leader, _, node := w.three()
		w.createToken(leader, "root", "admin", "")
		leaked := w.createToken(leader, "leaked", "admin", "")
		app := w.createToken(leader, "app", "submit", "")
		w.settle(leader, node)
		w.lag(node)
		w.revokeToken(leader, "leaked")
		w.want(unavailable, node, leaked, listTokens)
		w.want(unavailable, node, app, submitJob)
		w.release(node)
		w.settle(leader, node)
		w.want(allowed, node, app, submitJob)

		// A follower of 0.5 that lacks the tokens sends its own FANFOLD_TOKEN for any caller.
		old := caller{token: "root", certificate: "n1", header: http.Header{"X-Fanfold-Forwarded": {"1"}}}
		w.want(unavailable, leader, old, listTokens)
	})
}

func TestAccess_ARemovedNodeGainsNothingFromALaggingOrRestartedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, true, "n1", "n2", "n3")
		leader, _, node := w.three()
		w.start("gone", func(c *Config) { c.Peers, c.Join = nil, []string{leader + ":2"} })
		w.createToken(leader, "root", "admin", "")
		w.settle(leader, "gone", node)
		gone := caller{name: "removed node", certificate: "gone"}
		w.want(allowed, node, gone, listTokens)
		w.lag(node)
		w.admin(leader, "RemoveNode", `{"id":"gone"}`)
		w.want(denied, node, gone, listTokens)
		w.want(denied, node, gone, route{path: "/backup", relayed: true})

		w.release(node)
		w.settle(leader, node)
		w.restartAlone(node)
		w.until("Raft runs", func() bool { return w.nodes[node].instance.Load() != nil })
		w.want(denied, node, gone, ownMetrics)
	})
}

// A joining node has no list of members yet, and must not take that for a list of everyone.
func TestIsMember_AJoiningNodeAsksTheNodesThatItJoinsThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, false, "n1")
		w.start("n1")
		w.leader("n1")
		w.lag("n2")
		joining := w.start("n2", func(c *Config) { c.Peers, c.Join = nil, []string{"n1:2"} })
		if err := joining.isMember(w.ctx, "n1"); err != nil {
			t.Errorf("the leader: %v", err)
		}
		if joining.isMember(w.ctx, "gone") == nil {
			t.Error("any node with a certificate may send it a log")
		}
	})
}

// safeBuffer collects a node's log.
type safeBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *safeBuffer) has(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Contains(b.text.String(), text)
}

func TestAccess_RecoveryWorksAndWhatOpensTheClusterIsLogged(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1", "n2", "n3")
		leader, _, node := w.three()
		w.admin(leader, "CreateToken", tokenRequest("lost", "nobody knows", "admin", ""))
		w.settle(leader, node)
		w.stop(node)
		var log safeBuffer
		w.start(node, func(c *Config) {
			c.IgnoreTokens = true
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		w.settle(leader, node)
		if !log.has("--ignore-tokens") || log.has("AUTHENTICATION IS OFF") {
			t.Errorf("the log has:\n%s", &log.text)
		}
		w.want(allowed, node, stranger, listTokens)
		root := w.createToken(node, "root", "admin", "")
		w.want(allowed, leader, root, listTokens)
		w.want(denied, leader, stranger, listTokens)

		w.revokeToken(leader, "lost")
		w.revokeLastToken(leader, "root")
		w.settle(leader, node)
		if !log.has("AUTHENTICATION IS OFF") {
			t.Errorf("the log has:\n%s", &log.text)
		}
	})
}

// A node that was killed serves stale reads from its last flush until it has a leader.
func TestFlush_AKilledNodeGoesBackAtMostAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, false, "n1", "n2", "n3")
		leader, _, node := w.three()
		job, index := w.submit(w.nodes[leader])
		w.caughtUp(index, node)
		time.Sleep(time.Minute + time.Second)
		w.restartAlone(node)
		if !w.hasJob(node, job) {
			t.Error("the node has forgotten a job that it had served for a minute")
		}
	})
}
