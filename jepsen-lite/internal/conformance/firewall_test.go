//go:build full && unix

package conformance

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Workers and clients that cannot reach the leader work through a follower, although they know the
// leader's address.
func hiddenLeader(w *world) {
	cluster := newNodes(w.T, 3)
	var walls []*firewall
	for _, n := range cluster.layout {
		walls = append(walls, newFirewall(w, n.API))
		cluster.advertised = append(cluster.advertised, walls[len(walls)-1].Addr().String())
	}
	leader := w.use(cluster.start()).leader()
	for _, n := range cluster.layout { // opens the connections on which followers forward
		api, err := w.api.At(n.API)
		w.must(err)
		w.eventually("node "+n.ID+" answers", func() bool {
			_, err := api.ListWorkers(w.limited(), &apiv1.ListWorkersRequest{})
			return err == nil
		})
	}
	walls[leader].applications.Store(true)
	given := []string{cluster.advertised[leader], cluster.advertised[(leader+1)%3], cluster.advertised[(leader+2)%3]}
	w.env["FANFOLD_ADDR"], w.lease = strings.Join(given, ","), max(15*time.Second, 4**shortLease)
	worker := w.startWorker()
	spanning := w.started("hold")
	var clients []*clientProcess
	if w.driver.has(client) {
		c := w.startClient()
		c.wantResult(c.submit("echo", "1"), "1")
		clients = append(clients, c, w.startClient())
	}

	walls[leader].closed.Store(true)
	for _, c := range clients {
		c.send(request{Op: "submit", Task: w.prefix + ".echo", Input: []byte("2")})
	}
	w.startWorker()
	spanning.finish()
	spanning.wantOneRun()
	for _, c := range clients {
		c.wantResult(c.receiveSuccess().ID, "2")
	}
	worker.terminate()
	worker.wantExit(0)
	w.wantWorking()
}

// firewall forwards TCP connections to a node. Once it is closed, it silently drops the traffic of
// applications, which it tells from that of other nodes by when they connect.
type firewall struct {
	net.Listener
	applications, closed atomic.Bool
}

func newFirewall(w *world, node string) *firewall {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	w.Cleanup(func() { _ = listener.Close() })
	f := &firewall{Listener: listener}
	go func() {
		for {
			outside, err := listener.Accept()
			if err != nil {
				return
			}
			inside, err := net.Dial("tcp", node)
			if err != nil {
				_ = outside.Close()
				continue
			}
			application := f.applications.Load()
			drops := func() bool { return application && f.closed.Load() }
			go forward(w, inside, outside, drops)
			go forward(w, outside, inside, drops)
		}
	}()
	return f
}

func forward(w *world, to io.WriteCloser, from io.Reader, drops func() bool) {
	defer to.Close()
	for buf := make([]byte, 32<<10); ; {
		n, err := from.Read(buf)
		if drops() {
			<-w.Context().Done()
			return
		}
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			return
		}
	}
}
