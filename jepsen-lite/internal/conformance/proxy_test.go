//go:build full && unix

package conformance

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Behind a proxy that carries no streams and loses responses, every job is created and run once.
func behindProxy(w *world) {
	var responses pathCounter
	w.useProxy(proxyFaults{loses: func(path string) bool { return responses.add(path)%3 == 1 }})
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

// A proxy answers by itself for a while, as during its own deployment. The worker continues, and
// neither loses nor repeats a task.
func proxyErrors(status int) func(*world) {
	return func(w *world) {
		var down, flaky atomic.Bool
		var rejected atomic.Int64
		var requests pathCounter
		w.useProxy(proxyFaults{status: status, rejects: func(path string) bool {
			if down.Load() {
				rejected.Add(1)
				return true
			}
			return flaky.Load() && requests.add(path) <= 2
		}})
		worker := w.startWorker()
		spanning := w.started("hold")
		ending := w.started("hold")

		givesUp := status == http.StatusNotFound && !w.driver.has(routeRetries)
		worker.mayExit.Store(givesUp)
		down.Store(true)
		ending.letFinish()
		late := w.act(action{Do: "hold"}) // it also ends a poll that is waiting
		if givesUp {
			worker.wantExit(1) // the driver has received the SDK's error
			return
		}
		w.eventually("the worker has tried again", func() bool { return rejected.Load() >= 3 })
		time.Sleep(2 * time.Second)
		down.Store(false)
		for _, j := range []*actJob{ending, spanning, late} {
			j.finish()
			j.wantOneRun()
		}

		// Large inputs and results may travel in requests of their own.
		flaky.Store(true)
		w.wantResult(w.submit("echo", chunkedText), chunkedText)
	}
}

// A proxy takes turns among three backends, and only one of them accepts a large request. No result
// is lost, whether it travels in its report or in chunks.
func proxyBodyLimits(w *world) {
	const limit = 20 << 10
	var requests pathCounter
	w.useProxy(proxyFaults{status: http.StatusRequestEntityTooLarge, minBytes: limit, rejects: func(path string) bool {
		return requests.add(path)%3 > 0
	}})
	w.startWorker()
	for _, text := range []string{`"` + strings.Repeat("x", limit) + `"`, chunkedText} {
		w.wantResult(w.submit("echo", text), text)
	}
}

// Results that end together pass a proxy's body limit, which admits only one of them at a time.
func proxyBodyLimitOfBatch(w *world) {
	const limit = 20 << 10
	always := func(string) bool { return true }
	w.useProxy(proxyFaults{status: http.StatusRequestEntityTooLarge, minBytes: limit, rejects: always})
	text := `"` + strings.Repeat("x", limit/2) + `"`
	var jobs []string
	for range 8 {
		jobs = append(jobs, w.submit("echo", text))
	}
	w.startWorker()
	for _, job := range jobs {
		w.wantResult(job, text)
	}
}

// One result is too large for a proxy. It neither ends the worker nor holds up the other results.
// Its job fails, or the result arrives once the limit is raised.
func proxyBodyLimitOfResult(w *world) {
	const limit = 20 << 10
	var rejected, raised atomic.Bool
	w.useProxy(proxyFaults{status: http.StatusRequestEntityTooLarge, minBytes: limit, rejects: func(string) bool {
		rejected.Store(true)
		return !raised.Load()
	}})
	w.startWorkerWithShortLease()
	text := `"` + strings.Repeat("x", limit) + `"`
	large := w.submit("echo", text)
	w.eventually("the proxy rejects the result", rejected.Load)
	for began := time.Now(); time.Since(began) < time.Second; { // longer than the repeats of a 413
		w.wantWorking()
	}
	raised.Store(true)
	if got, failure := w.await(large); failure == nil && got != text {
		w.Errorf("the result has %d bytes, want %d", len(got), len(text))
	} else if failure != nil && !strings.Contains(failure.Error(), "413") {
		w.Errorf("the job fails with %v, want the proxy's status", failure)
	}
}

// Canceling a job whose result is too large for a proxy frees its slot.
func proxyBodyLimitAndCancel(w *world) {
	const limit = 20 << 10
	var rejected atomic.Bool
	w.useProxy(proxyFaults{status: http.StatusRequestEntityTooLarge, minBytes: limit, rejects: func(string) bool {
		rejected.Store(true)
		return true
	}})
	w.slots = 1
	w.startWorker()
	job := w.submit("echo", `"`+strings.Repeat("x", limit)+`"`)
	w.eventually("the proxy rejects the result", rejected.Load)
	_ = w.api.Cancel(w.limited(), job, "") // some SDKs have failed the job by now
	w.wantWorking()
}

// pathCounter counts requests or responses by their path.
type pathCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

// add returns the new count.
func (c *pathCounter) add(path string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.counts[path]++
	return c.counts[path]
}

// proxyFaults selects the requests that fail. Either function may be nil.
type proxyFaults struct {
	loses   func(path string) bool // the node acts, and the proxy answers 502
	rejects func(path string) bool // the node sees nothing, and the proxy answers with status
	status  int
	// minBytes is the size below which a request is never rejected.
	minBytes int
}

const proxyPrefix = "/fanfold"

// useProxy moves the scenario to a node that drivers can reach only through a proxy.
func (w *world) useProxy(faults proxyFaults) {
	cluster := newNodes(w.T, 1)
	proxy := newProxy(w, cluster.layout[0].API, faults)
	cluster.flags = []string{"--api-advertise", proxy.Listener.Addr().String()} // no way around it
	w.use(cluster.start())
	w.env["FANFOLD_ADDR"] = proxy.URL + proxyPrefix
}

// newProxy starts an HTTP/1.1 proxy that reads each request whole before it forwards it.
func newProxy(w *world, node string, faults proxyFaults) *httptest.Server {
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: node})
			r.SetXForwarded()
		},
		ModifyResponse: func(r *http.Response) error {
			if faults.loses != nil && faults.loses(r.Request.URL.Path) {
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
		if faults.rejects != nil && len(body) >= faults.minBytes && faults.rejects(path) {
			// A gateway's own error can look much like a node's.
			http.Error(out, `{"code":"NO_ROUTE","message":"the proxy has no route"}`, faults.status)
			return
		}
		r.URL.Path = path
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		forward.ServeHTTP(out, r)
	}))
	w.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	return proxy
}
