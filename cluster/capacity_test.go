package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
)

// request sends an HTTP/1.1 request on a new connection, without the last missing bytes of its body.
func (w *world) request(line, body string, missing int) net.Conn {
	return w.requestAs("application/json", line, body, missing)
}

func (w *world) requestAs(kind, line, body string, missing int) net.Conn {
	conn, err := w.dial(w.ctx, "n1:2")
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = conn.Close() })
	go fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", line, kind, len(body)+missing, body)
	synctest.Wait()
	return conn
}

// response returns the status and the body of the response on a connection.
func response(conn net.Conn) string {
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err.Error()
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", res.StatusCode, body)
}

func TestCapacity_APlanStaysWithinTheOpenFiles(t *testing.T) {
	for files := 128; files < 1<<21; files += files / 7 {
		p := resourcelimit.NewPlan(uint64(files), 0)
		if sum := 64 + 2*p.Tables + p.Deliveries + p.Handshakes + p.Connections; sum > files || p.Streams < 8 || p.Streams*2 > p.Connections {
			t.Errorf("%d files: %+v", files, p)
		}
	}
	if got := resourcelimit.NewPlan(65536, 0).Streams; got != 31_096 {
		t.Errorf("%d streams, which is not what the manual says", got)
	}
}

func TestCapacity_WaitingClientsLockOutNeitherWorkersNorOperators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.OpenFiles = 128 })
		n := w.leader("n1")
		job, _ := w.submit(n)
		plan := n.cfg.plan()
		var last net.Conn
		for range plan.Streams {
			last = w.request("GET /v1/jobs/"+job.String()+"/result?waitMs=30000", "", 0)
		}
		if got := response(last); !strings.HasPrefix(got, "429") || !strings.Contains(got, "too many workers and waiting clients") {
			t.Errorf("a client beyond the limit gets %s", got)
		}
		var idle []net.Conn
		for range 2 * plan.Connections {
			conn := w.request("GET /livez", "", 0)
			if got := response(conn); !strings.HasPrefix(got, "200") {
				t.Fatalf("a new connection gets %s", got)
			}
			idle = append(idle, conn)
		}
		if _, err := idle[0].Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the oldest idle connection: %v", err)
		}
		poll := w.request("POST /v1/worker/poll", `{"worker":"w","tasks":["other"],"queues":{"default":1},"waitMs":1}`, 0)
		if got := response(poll); !strings.HasPrefix(got, "200") {
			t.Errorf("a worker gets %s", got)
		}
		if load := n.Status().Load; load.Streams != uint64(plan.Streams-plan.Streams/8) || load.RejectedStreams == 0 {
			t.Errorf("status: %+v", load)
		}
	})
}

func TestCapacity_NewWorkersDoNotLockOutOneThatHasASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.OpenFiles = 128 })
		n := w.leader("n1")
		poll := func(session string, waitMS int) net.Conn {
			return w.request("POST /v1/worker/poll", fmt.Sprintf(`{"session":%q,"worker":"w","tasks":["t"],"queues":{"default":1},"waitMs":%d}`, session, waitMS), 0)
		}
		var sessions []string
		for {
			got := response(poll("0", 1))
			_, rest, admitted := strings.Cut(got, `"session":"`)
			if !admitted {
				if limit := n.cfg.plan().Streams; !strings.HasPrefix(got, "429") || len(sessions) != limit-limit/8+1 {
					t.Fatalf("after %d workers, a new one gets %s", len(sessions), got)
				}
				break
			}
			session, _, _ := strings.Cut(rest, `"`)
			if sessions = append(sessions, session); len(sessions) > 1 { // the first is between two polls
				poll(session, 30_000)
			}
		}
		if got := response(poll(sessions[0], 1)); !strings.Contains(got, sessions[0]) {
			t.Errorf("a worker that polls again gets %s", got)
		}
	})
}

func TestCapacity_StalledTransfersGiveUpTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.MemoryBytes, c.CheckInvariants = 32<<20, false }) // 2 MiB in each direction
		n := w.leader("n1")
		input := `"` + strings.Repeat("x", 500_000) + `"`
		submit := `{"task":"t","input":` + input + `}`
		retry := func(line, body string) (got string) {
			for range 3 {
				if got = response(w.request(line, body, 0)); !strings.HasPrefix(got, "429") {
					break
				}
			}
			return got
		}

		w.request("POST /v1/jobs", submit, 1)
		began := time.Now()
		created := retry("POST /v1/jobs", submit)
		if !strings.HasPrefix(created, "200") || time.Since(began) < time.Second || n.Status().Load.ShedRequests == 0 {
			t.Fatalf("beside a stalled upload, a submission gets %s after %v", created, time.Since(began))
		}
		if got := response(w.request("POST /v1/jobs", submit+strings.Repeat(" ", 4<<20), 0)); !strings.HasPrefix(got, "413") {
			t.Errorf("a request that can never fit gets %s", got)
		}

		query := `{"id":"` + strings.Split(created, `"`)[3] + `","input":true}`
		read := func() net.Conn {
			framed := string([]byte{0, 0, 0, 0, byte(len(query))}) + query
			return w.requestAs("application/connect+json", "POST /fanfold.v1.Fanfold/ReadValue", framed, 0)
		}
		first, _ := read(), read()
		time.Sleep(3 * time.Second)
		if got := response(read()); !strings.HasPrefix(got, "200") || len(got) < len(input) {
			t.Errorf("beside two stalled downloads, a third gets %.200s", got)
		}
		if got := response(first); len(got) >= len(input) {
			t.Error("a stalled download has kept its memory")
		}
	})
}

func TestCapacity_APollReturnsTheLargeInputsThatFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.MemoryBytes, c.CheckInvariants = 64<<20, false }) // 4 MiB in each direction
		w.leader("n1")
		input := `"` + strings.Repeat("x", 1_200_000) + `"`
		for range 2 {
			if got := response(w.request("POST /v1/jobs", `{"task":"t","input":`+input+`}`, 0)); !strings.HasPrefix(got, "200") {
				t.Fatal(got)
			}
		}
		got := response(w.request("POST /v1/worker/poll", `{"worker":"w","tasks":["t"],"queues":{"default":2},"waitMs":1000}`, 0))
		if n := strings.Count(got, input); n != 1 {
			t.Errorf("the poll returned %d inputs: %.200s", n, got)
		}
	})
}

// largeReport opens a Work stream whose second message is large and never arrives in full.
func (w *world) largeReport(worker string) {
	hello := `{"hello":{"worker":"` + worker + `","ttlMs":"15000","queues":[{"queue":"default","slots":1}],"kinds":[{"name":"t"}]}}`
	body := string(append([]byte{0, 0, 0, 0, byte(len(hello))}, hello...))
	conn := w.requestAs("application/connect+json", "POST /fanfold.v1.Fanfold/Work", body+"\x00\x00\x07\xa1\x20{", 499_999)
	go io.Copy(io.Discard, conn)
}

func TestCapacity_AWorkerWhoseStreamIsShedKeepsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.MemoryBytes, c.CheckInvariants = 32<<20, false })
		w.leader("n1")
		w.largeReport("slow-link")
		submit, got := `{"task":"other","input":"`+strings.Repeat("x", 500_000)+`"}`, ""
		for i := 0; i < 3 && !strings.HasPrefix(got, "200"); i++ {
			got = response(w.request("POST /v1/jobs", submit, 0))
		}
		listed := func() bool {
			return strings.Contains(response(w.request("POST /fanfold.v1.Fanfold/ListWorkers", "{}", 0)), "slow-link")
		}
		if time.Sleep(5 * time.Second); !strings.HasPrefix(got, "200") || !listed() {
			t.Errorf("the worker is lost after the grace period, or the submission gets %.200s", got)
		}
		if time.Sleep(15 * time.Second); listed() {
			t.Error("the worker has outlived its lease")
		}
	})
}
