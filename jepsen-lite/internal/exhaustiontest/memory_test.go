//go:build full && linux

package exhaustiontest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

// memoryLimit is the least that the manual asks for.
const memoryLimit = 256 << 20

// limitMemory makes a node start in a new cgroup, in which the kernel kills it at the limit.
func (s *site) limitMemory(n *node) {
	parent, file := "/sys/fs/cgroup", "memory.max" // cgroup v2 allows no children beside processes, except at the root
	own, _ := os.ReadFile("/proc/self/cgroup")
	if v1 := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(own); v1 != nil {
		parent, file = filepath.Join("/sys/fs/cgroup/memory", string(v1[1])), "memory.limit_in_bytes"
	}
	dir, err := os.MkdirTemp(parent, "fanfold-shortage-")
	s.check(err)
	s.t.Cleanup(func() { check(s.t, os.Remove(dir)) })
	s.check(os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, memoryLimit), 0))
	for _, swap := range []string{"memory.swap.max", "memory.swappiness"} { // each version has one of them
		_ = os.WriteFile(filepath.Join(dir, swap), []byte("0"), 0)
	}
	n.limit = "echo $$ >" + filepath.Join(dir, "cgroup.procs")
}

func (s *site) logPeakMemory() {
	for _, n := range s.nodes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.Pid))
		s.t.Logf("%s: %s", n.ID, regexp.MustCompile(`(VmHWM|RssAnon):.*`).FindAll(status, -1))
	}
}

// stall sends the start of a request on many connections to each node, and then neither sends nor
// reads any more.
func (s *site) stall(each int, request string) {
	for _, n := range s.nodes {
		for range each {
			conn, err := net.Dial("tcp", n.API)
			s.check(err)
			s.t.Cleanup(func() { _ = conn.Close() })
			s.check(conn.(*net.TCPConn).SetReadBuffer(4096))
			go io.WriteString(conn, request)
		}
	}
}

func post(path, kind string, length int, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", path, kind, length, body)
}

// flood has many clients submit a job at the same moment, and checks the results.
func (s *site) flood(clients []*sdk.Client, size int) (ids []string) {
	s.t.Helper()
	began := time.Now()
	ids = make([]string, len(clients))
	g, ctx := errgroup.WithContext(s.ctx)
	for i, c := range clients {
		g.Go(func() error {
			job, err := roundTrip(ctx, c, newOrder(i, size, size))
			if err == nil {
				ids[i] = job.ID()
			}
			return err
		})
	}
	s.check(g.Wait())
	s.t.Logf("%d jobs with inputs and results of %d bytes (%.1f s)", len(clients), size, time.Since(began).Seconds())
	s.logPeakMemory()
	return ids
}

func TestMemory_LargeValuesAndSlowReaders(t *testing.T) {
	s := newSite(t)
	for _, n := range s.nodes {
		s.limitMemory(n)
	}
	s.start(s.nodes...)
	for range 10 {
		s.work(sdk.WorkerConfig{Slots: 32, LeaseTTL: time.Minute, Logger: slog.New(slog.DiscardHandler)}, produce)
	}
	clients := make([]*sdk.Client, 100)
	for i := range clients {
		clients[i] = s.client()
	}
	inline := s.flood(clients, 250_000)
	large := s.flood(clients[:1], 16<<20)[0]

	ids, _ := json.Marshal(map[string]any{"ids": inline})
	await := string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(ids)))) + string(ids)
	s.stall(150, "GET /v1/jobs/"+large+"/result HTTP/1.1\r\nHost: localhost\r\n\r\n")
	s.stall(100, post("/fanfold.v1.Fanfold/AwaitJobs", "application/connect+json", len(await), await))
	s.stall(30, post("/fanfold.v1.Fanfold/SubmitJobs", "application/json", 4<<20, strings.Repeat(" ", 4<<20-1)))
	s.until("the nodes shed load", func() bool {
		return s.metric(s.nodes[0], "node_memory_shed_requests_total")*s.metric(s.nodes[1], "node_memory_shed_requests_total")*
			s.metric(s.nodes[2], "node_memory_shed_requests_total") > 0
	})
	s.flood(clients[:50], 1<<20)
	s.run("queue", "pause", "default")
	s.run("queue", "resume", "default")

	// The largest request that fits is accepted, and a larger one is rejected.
	for size, want := range map[int]int{memoryLimit/6 - 1000: http.StatusOK, 60 << 20: http.StatusRequestEntityTooLarge} {
		s.until(fmt.Sprintf("a request of %d bytes gets %d", size, want), func() bool {
			body := `{"task":"none","queue":"none","input":"` + noise(1, size) + `"}`
			res, err := http.Post("http://"+s.nodes[0].API+"/v1/jobs", "application/json", strings.NewReader(body))
			return err == nil && res.Body.Close() == nil && res.StatusCode == want
		})
	}

	// One node falls behind and catches up, and the leader replays its log.
	leader := s.leader()
	frozen := s.nodes[0]
	if frozen == leader {
		frozen = s.nodes[1]
	}
	s.check(frozen.process.Signal(syscall.SIGSTOP))
	s.flood(clients[:2], 16<<20)
	s.check(frozen.process.Signal(syscall.SIGCONT))
	leader.kill()
	s.start(leader)
	for i, id := range inline {
		s.check(awaitResult(s.ctx, produce.Attach(clients[0], id), i, 250_000))
	}
	s.flood(clients[:1], 100)
	s.run("cluster", "hash")
}
