//go:build full && unix

package conformance

import (
	"bytes"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// forEachWait runs a scenario with each of the driver's operations that wait for a job.
func forEachWait(scenario func(w *world, op string)) func(*world) {
	return func(w *world) {
		for _, op := range append([]string{"result"}, w.driver.otherWaits...) {
			w.Run(op, func(t *testing.T) { scenario(newWorld(t, w.driver, w.nodes), op) })
		}
	}
}

// startWaiting starts a client that waits for a job. The client has already completed another wait,
// so a stream that its waits share is open.
func (w *world) startWaiting(op, job string) *clientProcess {
	w.Helper()
	c := w.startClient()
	earlier := w.submit("unserved", "null")
	w.must(w.api.Cancel(w.limited(), earlier, ""))
	c.wantError(request{Op: op, ID: earlier}, "JOB_CANCELED")
	c.send(request{Op: op, ID: job})
	return c
}

// A wait continues on another connection when its own is dropped silently, although the node answers
// on all others.
func silentWait(w *world, op string) {
	f := w.useFront(frontFaults{})
	job := w.submit("verbatim", "1")
	c := w.startWaiting(op, job)
	_, conn := f.awaitRequest(waitsForResult)
	conn.silent.Store(true)
	w.startReferenceWorker()
	c.receiveResult("1")
}

// A worker does the same. On a direct route it must not ask for keep-alive messages to that end: the
// leader would take it for proxied, and wait longer after its crash.
func silentWorker(w *world) {
	f := w.useFront(frontFaults{})
	w.startWorkerWithShortLease()
	r, conn := f.awaitRequest(waitsForTasks)
	if got := r.Header.Get(wire.KeepAliveHeader); got != "" {
		w.Errorf("the worker has sent %s: %s, want no such header", wire.KeepAliveHeader, got)
	}
	conn.silent.Store(true)
	w.wantWorking()
}

// A wait ends although its result is lost on a stream that stays alive.
func lostResult(w *world, op string) {
	job := w.submit("verbatim", "1")
	var lost atomic.Bool
	f := w.useFront(frontFaults{
		intercept: func(_ http.ResponseWriter, r *http.Request) bool {
			if isAwaitStream(r) {
				// These messages also stand for the results of other jobs, which keep a stream from timing out.
				r.Header.Set(wire.KeepAliveHeader, "1")
				r.Header.Del("Connect-Accept-Encoding") // it would hide the job's ID
			}
			return false
		},
		loses: func(message []byte) bool {
			return bytes.Contains(message, []byte(job)) && lost.CompareAndSwap(false, true)
		},
	})
	c := w.startWaiting(op, job)
	if r, _ := f.awaitRequest(waitsForResult); !isAwaitStream(r) {
		w.Skip("it polls, and SilentWait covers a lost response")
	}
	w.startReferenceWorker()
	c.receiveResult("1")
	if !lost.Load() {
		w.Error("the stream has not carried the result, so nothing was lost")
	}
}

// A wait whose token is rejected ends with the node's error, and leaves the job running. That holds
// on every route: a follower takes 2 s to reject a token that it does not know, and no rejection of a
// stream passes a proxy that buffers requests.
func rejectedWait(w *world, op string) {
	cluster := newNodes(w.T, 2).start()
	w.requireTokens(cluster)
	leading := cluster.leader()
	leader := cluster.layout[leading].API
	follower := cluster.layout[1-leading].API
	proxy := newProxy(w, follower, proxyFaults{}).URL + proxyPrefix
	job := w.submit("verbatim", "1")
	valid := w.scopedToken(sdk.RoleSubmit)
	soon := time.Now().Add(*shortLease)
	expiring, err := w.api.CreateToken(w.limited(), sdk.Token{Name: "expiring", Role: sdk.RoleSubmit, Expires: soon})
	w.must(err)
	const unknown = "ff_never_created"
	cases := []struct {
		name, token, address, want string
		revoked                    bool // during the wait
		client                     *clientProcess
	}{
		{name: "an expiring token", token: expiring, address: proxy, want: "UNAUTHENTICATED"},
		{name: "an unknown token", token: unknown, address: proxy, want: "UNAUTHENTICATED"},
		{name: "an unknown token", token: unknown, address: follower, want: "UNAUTHENTICATED"},
		{name: "a worker's token", token: w.scopedToken(sdk.RoleWork), address: leader, want: "FORBIDDEN"},
		{name: "a revoked token", token: valid, revoked: true, address: leader, want: "UNAUTHENTICATED"},
	}
	for i, c := range cases { // an SDK may keep trying for 30 s, so all wait at once
		w.env["FANFOLD_TOKEN"] = c.token
		w.env["FANFOLD_ADDR"] = c.address
		if c.revoked {
			cases[i].client = w.startWaiting(op, job)
			w.must(w.api.RevokeToken(w.limited(), string(sdk.RoleSubmit)))
			continue
		}
		cases[i].client = w.startClient()
		cases[i].client.send(request{Op: op, ID: job})
	}
	for _, c := range cases {
		w.Logf("waiting with %s at %s", c.name, c.address) // the message of a timeout does not say so
		if r := c.client.receive(); r.Error == nil || r.Error.Code != c.want {
			w.Errorf("the response is %.500s, want the code %s", marshal(r), c.want)
		}
	}
	w.startReferenceWorker()
	w.wantResult(job, "1")
}
