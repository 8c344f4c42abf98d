//go:build full && unix

package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// pastLease is long enough for a short lease to run out.
func pastLease() time.Duration { return *shortLease * 3 / 2 }

// startWorkerWithShortLease returns once the worker has run a task. On a busy machine, its startup
// can use up much of its first lease.
func (w *world) startWorkerWithShortLease() *process {
	w.lease = *shortLease
	worker := w.startWorker()
	w.wantWorking()
	return worker
}

// A worker renews its lease in time, so a long task that must not overlap is not stopped.
func heartbeats(w *world) {
	w.startWorkerWithShortLease()
	exclusive := w.started("hold", sdk.Unique(sdk.UniqueConfig{Key: w.prefix}))
	time.Sleep(pastLease())
	exclusive.finish()
	exclusive.wantOneRun()
}

// A handler that does not yield keeps its lease, and so do its neighbors.
func blockedRuntime(w *world) {
	w.startWorkerWithShortLease()
	neighbor := w.started("hold")
	blocker := w.act(action{Do: "block", N: int(pastLease().Milliseconds())})
	w.wantResult(blocker.id, marshal(blocker.name))
	blocker.wantOneRun()
	neighbor.finish()
	neighbor.wantOneRun()
}

// Workers and clients know all nodes, and continue with the next leader.
func failover(w *world) {
	cluster := w.use(newNodes(w.T, 3).start())
	w.startWorker()
	spanning, ending := w.started("hold"), w.started("hold")
	var waiting, submitting *clientProcess
	if w.driver.has(client) {
		waiting, submitting = w.startClient(), w.startClient()
		for _, c := range []*clientProcess{waiting, submitting} {
			c.wantResult(c.submit("echo", "1"), "1")
		}
		waiting.send(request{Op: "result", ID: spanning.id})
	}

	cluster.processes[cluster.leader()].Kill()
	ending.finish()
	if submitting != nil {
		submitting.wantResult(submitting.submit("echo", "2"), "2")
	}
	w.wantWorking()
	spanning.finish()
	spanning.wantOneRun()
	ending.wantOneRun()
	if waiting != nil {
		waiting.receiveResult(marshal(spanning.name))
	}
}

// Tasks run through an outage that is longer than their lease. Only one that must not overlap with
// another run stops. The node first hangs, and then refuses connections.
func outage(w *world) {
	cluster := w.use(newNodes(w.T, 1).start())
	w.startWorkerWithShortLease()
	spanning, ending := w.started("hold"), w.started("hold")
	exclusive := w.started("hold", sdk.Unique(sdk.UniqueConfig{Key: "only"}))
	var c *clientProcess
	if w.driver.has(client) {
		c = w.startClient()
		c.wantResult(c.submit("echo", "1"), "1")
	}

	w.must(cluster.processes[0].Freeze())
	ending.letFinish()
	if c != nil {
		c.send(request{Op: "submit", Task: w.prefix + ".echo", Input: json.RawMessage("2")})
	}
	exclusive.awaitEvents("start", "stop lost")
	cluster.processes[0].Kill()
	time.Sleep(*shortLease / 3)
	cluster.startNode(0)

	exclusive.awaitEvents("start", "stop lost", "start")
	for _, j := range []*actJob{exclusive, spanning, ending} {
		j.finish()
	}
	exclusive.wantAttempts("WORKER_LOST", "SUCCESS")
	spanning.wantOneRun()
	ending.wantOneRun()
	if c != nil {
		c.wantResult(c.receiveSuccess().ID, "2")
	}
}

// A worker that was suspended until its session ended stops the tasks of that session, and opens
// another.
func lostSession(w *world) {
	worker := w.startWorkerWithShortLease()
	j := w.started("hold")
	worker.signal(syscall.SIGSTOP)
	w.eventually("the session has ended", func() bool { return len(w.sessions()) == 0 })
	worker.signal(syscall.SIGCONT)

	w.eventually("the first run has stopped and the second has started", func() bool { return len(j.events()) >= 3 })
	j.finish()
	j.wantAttempts("WORKER_LOST", "SUCCESS")
	if got := slices.Sorted(slices.Values(j.events())); !slices.Equal(got, []string{"start", "start", "stop lost"}) {
		w.Errorf("the events are %q", j.events())
	}
}

// Behind a proxy that carries no streams and loses responses, every job is created and run once.
func behindProxy(w *world) {
	cluster := newNodes(w.T, 1)
	proxy := newLossyProxy(w, cluster.layout[0].API)
	cluster.flags = []string{"--api-advertise", proxy.Listener.Addr().String()} // no way around it
	w.use(cluster.start())
	w.env["FANFOLD_ADDR"] = proxy.URL + proxyPrefix
	w.startWorker()
	for range 4 {
		j := w.started("hold")
		j.finish()
		j.wantOneRun()
	}
	w.wantResult(w.submit("echo", chunkedText), chunkedText)
	if !w.driver.has(client) {
		return
	}

	c, before := w.startClient(), w.countJobs()
	for i := range 4 {
		c.wantResult(c.submit("echo", fmt.Sprint(i)), fmt.Sprint(i))
	}
	for range 3 {
		c.call(request{Op: "bulk", Task: w.prefix + ".echo", Inputs: numbers(5)})
	}
	if got := w.countJobs() - before; got != 4+3*5 {
		w.Errorf("%d submissions have created %d jobs", 4+3*5, got)
	}
}

func (w *world) countJobs() (n int) {
	for _, err := range w.api.List(w.limited(), sdk.JobFilter{}) {
		w.must(err)
		n++
	}
	return n
}

const proxyPrefix = "/fanfold"

// newLossyProxy starts an HTTP/1.1 proxy that reads each request whole before it forwards it. Of
// the responses on each path it loses the first and then every third, after the node has acted.
func newLossyProxy(w *world, node string) *httptest.Server {
	var mu sync.Mutex
	responses := map[string]int{}
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: node})
			r.SetXForwarded()
		},
		ModifyResponse: func(r *http.Response) error {
			mu.Lock()
			defer mu.Unlock()
			responses[r.Request.URL.Path]++
			if responses[r.Request.URL.Path]%3 == 1 {
				return io.ErrUnexpectedEOF // becomes 502 Bad Gateway
			}
			return nil
		},
		Transport: &http.Transport{},
		ErrorLog:  log.New(io.Discard, "", 0),
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		path, ok := strings.CutPrefix(r.URL.Path, proxyPrefix)
		if err != nil || !ok {
			http.NotFound(out, r)
			return
		}
		r.URL.Path, r.Body, r.ContentLength, r.TransferEncoding = path, io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		forward.ServeHTTP(out, r)
	}))
	w.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	return proxy
}
