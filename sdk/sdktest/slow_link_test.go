package sdktest_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const (
	packetBytes = 1000
	packetTime  = 100 * time.Millisecond // 10 kB/s
)

// slowLink is a modem's uplink: the packets of all connections wait in one queue.
type slowLink struct {
	window int // how many packets one connection can have in the queue
	// streamOnly makes the worker like one of release 0.8, which sends nothing beside its stream.
	streamOnly bool

	mu     sync.Mutex
	freeAt time.Time
}

// enqueue returns when a new packet will have passed.
func (l *slowLink) enqueue(size int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.freeAt = time.Now().Add(max(0, time.Until(l.freeAt)) + packetTime*time.Duration(size)/packetBytes)
	return l.freeAt
}

func (l *slowLink) carry(cfg *sdk.ClientConfig) {
	dial := cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		select {
		case <-time.After(time.Until(l.enqueue(0))): // the handshake
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		c := &slowConn{Conn: conn, link: l, packets: make(chan packet, l.window)}
		c.open, c.hangUp = context.WithCancel(context.Background())
		go c.deliver()
		return c, nil
	}
}

type packet struct {
	data []byte
	due  time.Time
}

type slowConn struct {
	net.Conn
	link    *slowLink
	packets chan packet
	open    context.Context
	hangUp  context.CancelFunc
}

func (c *slowConn) Write(p []byte) (int, error) {
	if c.link.streamOnly && bytes.Contains(p, []byte("/SendWork ")) {
		return 0, net.ErrClosed
	}
	for data := range slices.Chunk(slices.Clone(p), packetBytes) {
		select {
		case c.packets <- packet{data, c.link.enqueue(len(data))}:
		case <-c.open.Done():
			return 0, net.ErrClosed
		}
	}
	return len(p), nil
}

func (c *slowConn) deliver() {
	var p packet
	for {
		select {
		case p = <-c.packets:
		case <-c.open.Done():
			return
		}
		select {
		case <-time.After(time.Until(p.due)):
			_, _ = c.Conn.Write(p.data) // the reader notices a broken connection
		case <-c.open.Done():
			return
		}
	}
}

func (c *slowConn) Close() error {
	c.hangUp()
	return c.Conn.Close()
}

// largeResult returns 240 kB, which are sent inline and take 24 s on a slowLink.
var largeResult = sdk.NewTask("large", func(context.Context, int) (string, error) {
	noise := make([]byte, 180_000)
	rand.Read(noise)
	return base64.StdEncoding.EncodeToString(noise), nil
})

func TestSlowLink_AnUploadThatOutlastsTheLeaseRepeatsNoTask(t *testing.T) {
	beating := sdk.NewTask("beating", func(ctx context.Context, seconds int) (bool, error) {
		for range seconds {
			time.Sleep(time.Second)
			sdk.Heartbeat(ctx)
		}
		return true, ctx.Err()
	}, sdk.HeartbeatTimeout(10*time.Second))
	for name, test := range map[string]struct{ window, results int }{
		"one result":                    {window: 1, results: 1},
		"three results, a queue of 4 s": {window: 40, results: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := sdktest.NewCluster(t, 1)
				client := c.Client()
				c.ConfigureClients((&slowLink{window: test.window}).carry)
				c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 8}}, largeResult, beating)
				exclusive, err := beating.Submit(t.Context(), client, 30, sdk.Unique(sdk.UniqueConfig{}))
				if err != nil {
					t.Fatal(err)
				}
				jobs := []string{exclusive.ID()}
				for range test.results {
					job, err := largeResult.Submit(t.Context(), client, 0)
					if err != nil {
						t.Fatal(err)
					}
					jobs = append(jobs, job.ID())
				}
				time.Sleep(time.Duration(test.results) * 35 * time.Second)
				for i, job := range jobs {
					if got := attemptsOf(t, client, job); !slices.Equal(got, []string{"SUCCESS"}) {
						t.Errorf("job %d has the attempts %q", i, got)
					}
				}
			})
		})
	}
}

func TestSlowLink_AHelloDoesNotRestartAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 1, streamOnly: true}).carry)
		c.StartWorker(sdk.WorkerConfig{}, largeResult)
		job, err := largeResult.Submit(t.Context(), client, 0)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(35 * time.Second)
		if got := attemptsOf(t, client, job.ID()); !slices.Equal(got, []string{"SUCCESS"}) {
			t.Errorf("attempts %q", got)
		}
	})
}

func TestSlowLink_ASmallResultOvertakesLargeOnesWithItsLog(t *testing.T) {
	lines := []string{"one", "two", "three", "four"}
	short := sdk.NewTask("short", func(ctx context.Context, _ int) (int, error) {
		for _, line := range lines {
			time.Sleep(time.Second)
			sdk.Log(ctx).Info(line)
		}
		return 1, nil
	}, sdk.Timeout(5*time.Second))
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 10}).carry)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 8}}, largeResult, short)
		for range 2 {
			if _, err := largeResult.Submit(t.Context(), client, 0); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second)
		job, err := short.Submit(t.Context(), client, 0)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		var logged []string
		for entry, err := range client.Logs(t.Context(), job.ID(), sdk.LogFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			logged = append(logged, entry.Line.Text)
		}
		if !slices.Equal(logged, lines) {
			t.Errorf("the log is %q", logged)
		}
		if got := attemptsOf(t, client, job.ID()); !slices.Equal(got, []string{"SUCCESS"}) {
			t.Errorf("attempts %q", got)
		}
	})
}

func TestSlowLink_AWorkerThatIsCutOffInAnUploadLosesItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 1}).carry)
		worker := c.StartWorker(sdk.WorkerConfig{}, largeResult)
		job, err := largeResult.Submit(t.Context(), client, 0)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Second)
		worker.Isolate()
		time.Sleep(21 * time.Second) // the TTL, and a heartbeat interval after the last part
		if got := attemptsOf(t, client, job.ID()); !slices.Equal(got, []string{"WORKER_LOST fanfold.WorkerLost"}) {
			t.Errorf("attempts %q", got)
		}
	})
}
