//go:build full && unix

package conformance

import (
	"bufio"
	"bytes"
	"cmp"
	"flag"
	"hash/fnv"
	"io"
	"log"
	"math/rand/v2"
	"net"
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

var seed = flag.Uint64("seed", 0, "draws the conditions of the scenario SlowLink (default: at random)")

// linkTrial is the conditions of one run of slowLink.
type linkTrial struct {
	Rate                                   int   // bytes a second
	Sizes                                  []int // of the results
	Timeout                                string
	Drain, FrozenFollower, Failover, Proxy bool
}

func drawLinkTrial(r *rand.Rand, linkTime time.Duration) linkTrial {
	coin := func() bool { return r.IntN(2) == 0 }
	trial := linkTrial{Rate: 20_000 << r.IntN(6), FrozenFollower: coin(), Failover: coin(), Proxy: coin()}
	trial.Timeout = []string{"hard", "heartbeat", "soft", "none"}[r.IntN(4)]
	trial.Drain = coin() || trial.Timeout == "soft" || trial.Timeout == "none" // or nothing would be at stake
	left := int(float64(trial.Rate) * linkTime.Seconds())
	for range r.IntN(slots) {
		size := 1 + r.IntN(left/2)
		trial.Sizes = append(trial.Sizes, size)
		left -= size
	}
	trial.Sizes = append(trial.Sizes, left)
	return trial
}

// As long as bytes keep arriving and nobody kills the worker, each handler runs once and its result
// arrives. The uploads outlast the tasks' timeouts and the drain.
func slowLink(w *world) {
	name := fnv.New64a()
	name.Write([]byte(w.driver.name))
	drawn := cmp.Or(*seed, rand.Uint64())
	r := rand.New(rand.NewPCG(drawn, name.Sum64()))
	limit := *shortLease
	trial := drawLinkTrial(r, 2*limit)
	w.Logf("-seed %d: %+v", drawn, trial)

	link := &uplink{rate: trial.Rate}
	cluster := w.useUplink(link, trial.Proxy)
	w.drain = time.Second
	w.lease = 15 * time.Second
	if !trial.FrozenFollower && !trial.Failover && !trial.Proxy { // those can cost a short lease by themselves
		w.lease = limit
	}
	worker := w.startWorker()
	w.wantWorking()
	options := map[string][]sdk.SubmitOption{
		"hard": {sdk.HardTimeout(limit)}, "heartbeat": {sdk.HeartbeatTimeout(limit)}, "soft": {sdk.Timeout(limit)},
	}[trial.Timeout]
	var jobs []*actJob
	for _, size := range trial.Sizes {
		jobs = append(jobs, w.act(action{Do: "large", N: size}, append(options, attempts(3))...))
	}
	for _, j := range jobs {
		j.awaitEvents("start")
	}

	pause := func() { time.Sleep(limit/2 + time.Duration(r.Int64N(int64(limit/4)))) }
	pause()
	leader := cluster.leader()
	if trial.Drain {
		worker.terminate()
		w.startWorker()
	}
	if trial.FrozenFollower {
		follower := cluster.processes[(leader+1+r.IntN(2))%3]
		w.must(follower.Freeze())
		pause()
		w.must(follower.Thaw())
	}
	if trial.Failover {
		cluster.processes[leader].Kill()
	}
	total := 0
	for i, j := range jobs {
		w.wantResult(j.id, `"`+strings.Repeat("x", trial.Sizes[i])+`"`)
		j.wantOneRun()
		total += trial.Sizes[i]
	}
	if trial.Drain {
		worker.wantExit(0)
	}
	if carried := link.carried.Load(); carried < int64(total) {
		w.Errorf("the link has carried %d bytes, fewer than the %d of the results", carried, total)
	}
}

// uplink is a slow link from the workers to the nodes. All connections share its rate.
type uplink struct {
	rate    int
	carried atomic.Int64

	mu     sync.Mutex
	freeAt time.Time
}

// carry copies until either side ends.
func (l *uplink) carry(to io.Writer, from io.Reader) {
	packet := make([]byte, max(l.rate/100, 1000))
	for {
		n, err := from.Read(packet)
		l.mu.Lock()
		l.freeAt = time.Now().Add(max(0, time.Until(l.freeAt)) + time.Duration(n)*time.Second/time.Duration(l.rate))
		due := l.freeAt
		l.mu.Unlock()
		time.Sleep(time.Until(due))
		l.carried.Add(int64(n))
		if _, failed := to.Write(packet[:n]); err != nil || failed != nil {
			return
		}
	}
}

// useUplink moves the scenario to three nodes that drivers reach only over the link, and with proxied
// only through a proxy that takes turns among them.
func (w *world) useUplink(link *uplink, proxied bool) *nodes {
	cluster := newNodes(w.T, 3)
	proxy := ""
	if proxied {
		proxy = newBalancer(w, cluster)
	}
	for _, n := range cluster.layout {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		w.must(err)
		w.Cleanup(func() { _ = listener.Close() })
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				go link.serve(conn.(*net.TCPConn), n.API, proxy)
			}
		}()
		cluster.advertised = append(cluster.advertised, listener.Addr().String())
	}
	w.use(cluster.start())
	w.env["FANFOLD_ADDR"] = strings.Join(cluster.advertised, ",")
	return cluster
}

// serve connects a client of a node's advertised address. Followers must get past the proxy, and
// are told from workers by their HTTP/2.
func (l *uplink) serve(near *net.TCPConn, node, proxy string) {
	defer near.Close()
	_ = near.SetReadBuffer(16 << 10) // what the worker has given up must not be waiting on this side
	in := bufio.NewReader(near)
	start, _ := in.Peek(4) // the dial fails or the copy ends at once
	isFollower := proxy != "" && string(start) == "PRI "
	if proxy != "" && !isFollower {
		node = proxy
	}
	far, err := net.Dial("tcp", node)
	if err != nil {
		return
	}
	defer far.Close()
	go func() {
		defer near.Close()
		_, _ = io.Copy(near, far)
	}()
	if isFollower {
		_, _ = io.Copy(far, in)
	} else {
		l.carry(far, in)
	}
}

// newBalancer returns the address of a proxy that reads each request whole, and passes it to the next
// node that accepts a connection.
func newBalancer(w *world, cluster *nodes) string {
	var turn atomic.Int64
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			for range cluster.layout {
				node := cluster.layout[int(turn.Add(1))%len(cluster.layout)].API
				r.SetURL(&url.URL{Scheme: "http", Host: node})
				if conn, err := net.Dial("tcp", node); err == nil {
					_ = conn.Close()
					break
				}
			}
			r.SetXForwarded()
		},
		Transport: &http.Transport{},
		ErrorLog:  log.New(io.Discard, "", 0),
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		forward.ServeHTTP(out, r)
	}))
	w.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	return proxy.Listener.Addr().String()
}

// A proxy rejects one worker's uploads for good. The attempt fails, and another worker gets the task.
func rejectedUploads(w *world) {
	const size = 100_000
	w.useProxy(proxyFaults{status: http.StatusBadGateway, rejects: func(path string) bool {
		return strings.HasSuffix(strings.ToLower(path), "/upload")
	}})
	w.lease = min(*shortLease, *waitLimit/10) // the leader waits for four
	w.startWorker()
	w.wantWorking()
	j := w.act(action{Do: "large", N: size})
	if failure := w.wantFailure(j.id); !strings.Contains(failure.Error(), "could upload nothing") {
		w.Errorf("the job fails with %v, want a stalled upload", failure)
	}
	j.wantEvents("start")
	w.wantWorking()
}
