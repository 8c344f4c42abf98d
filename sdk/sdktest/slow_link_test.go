package sdktest_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// modem is the rate of a slowLink without another, in bytes a second.
const modem = 10_000

// slowLink is a modem's uplink: the packets of all connections wait in one queue.
type slowLink struct {
	window int // how many packets of 100 ms one connection can have in the queue
	// release09 hides the call Upload, so that the worker sends results within its stream.
	release09 bool
	rate      atomic.Int64 // bytes a second

	mu     sync.Mutex
	freeAt time.Time
}

func (l *slowLink) speed() int { return int(cmp.Or(l.rate.Load(), modem)) }

// enqueue returns when a new packet will have passed.
func (l *slowLink) enqueue(size int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.freeAt = time.Now().Add(max(0, time.Until(l.freeAt)) + time.Duration(size)*time.Second/time.Duration(l.speed()))
	return l.freeAt
}

func (l *slowLink) carry(cfg *sdk.ClientConfig) {
	if l.release09 {
		cfg.Interceptors = append(cfg.Interceptors, release09{connect.UnaryInterceptorFunc(withoutUpload)})
	}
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
		c := &slowConn{Conn: conn, link: l, packets: make(chan packet, 10_000)}
		c.open, c.hangUp = context.WithCancel(context.Background())
		go c.deliver()
		return c, nil
	}
}

// release09 makes the nodes look like those of that release.
type release09 struct{ connect.Interceptor }

func (release09) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return atVersion11{next(ctx, spec)}
	}
}

type atVersion11 struct{ connect.StreamingClientConn }

func (c atVersion11) Receive(m any) error {
	err := c.StreamingClientConn.Receive(m)
	if work, ok := m.(*apiv1.WorkResponse); ok {
		work.ClusterVersion = 11
	}
	return err
}

func withoutUpload(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if _, isUpload := r.Any().(*apiv1.UploadRequest); isUpload {
			return nil, connect.NewError(connect.CodeUnimplemented, nil)
		}
		return next(ctx, r)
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
	size := c.link.speed() / 10
	for data := range slices.Chunk(slices.Clone(p), size) {
		due := c.link.enqueue(len(data))
		c.packets <- packet{data, due}
		// Only full packets wait. HTTP/2 holds a mutex during its writes, which would stop the clock.
		if len(data) < size {
			continue
		}
		select {
		case <-time.After(time.Until(due) - time.Duration(c.link.window)*time.Second/10):
		case <-c.open.Done():
		}
		if c.open.Err() != nil {
			break
		}
	}
	if c.open.Err() != nil {
		return 0, net.ErrClosed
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

// largeResult returns 240 kB, which take 24 s on a slowLink.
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

func TestSlowLink_AFinishedTaskRunsOnce(t *testing.T) {
	type trial struct {
		results, size, rate int
		option              sdk.TaskOption
		function            bool
		// disturb runs a second after the handlers have returned.
		disturb func(*sdktest.Cluster, *sdktest.Worker)
	}
	deploy := func(_ *sdktest.Cluster, w *sdktest.Worker) { w.Stop() }
	failover := func(c *sdktest.Cluster, _ *sdktest.Worker) {
		time.Sleep(10 * time.Second)
		c.KillLeader()
	}
	hard := sdk.HardTimeout(5 * time.Second)
	for name, test := range map[string]trial{
		"a deploy":              {results: 1, size: 2 << 20, rate: 50_000, option: sdk.NoRetry(), disturb: deploy},
		"a deploy at most once": {results: 1, size: 1 << 20, rate: 25_000, option: sdk.AtMostOnce(), disturb: deploy},
		"a timeout":             {results: 8, size: 400 << 10, rate: 50_000, option: sdk.Timeout(30 * time.Second)},
		"a heartbeat timeout":   {results: 3, size: 100 << 10, rate: modem, option: sdk.HeartbeatTimeout(time.Second)},
		"many medium results":   {results: 60, size: 20 << 10, rate: 20_000, option: hard},
		"a failover":            {results: 2, size: 1 << 20, rate: 40_000, option: hard, disturb: failover},
		"a step":                {results: 2, size: 300 << 10, rate: modem, option: hard, function: true},
		"a step and a deploy": {
			results: 1, size: 500 << 10, rate: modem, option: hard, function: true, disturb: deploy,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs atomic.Int64
				work := func(context.Context) (string, error) {
					runs.Add(1)
					return strings.Repeat("x", test.size), nil
				}
				task := sdk.NewTask("large", func(ctx context.Context, _ int) (string, error) {
					return work(ctx)
				}, test.option)
				want := test.size
				if test.function {
					want = 1
					task = durable.Define("steps", func(ctx context.Context, _ int) (string, error) {
						text, err := durable.Step(ctx, "large", work)
						return text[len(text)-min(len(text), 1):], err
					}, test.option)
				}
				nodes := 1
				if name == "a failover" {
					nodes = 3
				}
				c := sdktest.NewCluster(t, nodes)
				client := c.Client()
				link := &slowLink{window: 10}
				link.rate.Store(int64(test.rate))
				c.ConfigureClients(link.carry)
				config := sdk.WorkerConfig{Queues: map[string]int{"default": test.results}}
				worker := c.StartWorker(config, task)
				jobs, err := sdk.SubmitBatch(t.Context(), client, task, make([]int, test.results))
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				if test.disturb != nil {
					time.Sleep(time.Second)
					test.disturb(c, worker)
					c.StartWorker(config, task)
				}
				for _, job := range jobs {
					if text, err := job.Await(t.Context()); err != nil || len(text) != want {
						t.Errorf("the result has %d bytes and the error %v, want %d bytes", len(text), err, want)
					}
				}
				if n := runs.Load(); n != int64(test.results) {
					t.Errorf("%d tasks have run %d times", test.results, n)
				}
				linkTime := time.Duration(test.results*test.size) * time.Second / time.Duration(test.rate)
				if took := time.Since(began); took > linkTime*13/10 {
					t.Errorf("it took %v of virtual time, and the link needs %v", took, linkTime)
				}
			})
		})
	}
}

// The window has grown on a fast link, and must shrink before the leader gives up.
func TestSlowLink_AnUploadOutlastsALinkThatSlowsDown(t *testing.T) {
	text := sdk.NewTask("text", func(_ context.Context, size int) (string, error) {
		return strings.Repeat("x", size), nil
	}, sdk.HardTimeout(5*time.Second), sdk.NoRetry())
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		link := &slowLink{window: 10}
		c.ConfigureClients(link.carry)
		c.StartWorker(sdk.WorkerConfig{}, text)
		for _, rate := range []int64{100 << 20, modem} {
			link.rate.Store(rate)
			job, err := text.Submit(t.Context(), client, 2<<20)
			if err == nil {
				_, err = job.Await(t.Context())
			}
			if err != nil {
				t.Fatalf("at %d bytes a second: %v", rate, err)
			}
		}
	})
}

// Short items share their reports, which must not get past the window.
func TestSlowLink_TheItemsOfAMapRunOnce(t *testing.T) {
	var runs atomic.Int64
	item := sdk.NewTask("item", func(_ context.Context, size int) (string, error) {
		runs.Add(1)
		return strings.Repeat("x", size), nil
	}, sdk.Timeout(3*time.Second))
	each := sdk.NewWorkflow("each", func(in sdk.Ref[[]int]) sdk.Ref[[]string] { return sdk.Each(in, item) })
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 10}).carry)
		c.StartWorker(sdk.WorkerConfig{}, each)
		sizes := slices.Concat(make([]int, 100), slices.Repeat([]int{14 << 10}, 60)) // the first start the batches
		job, err := each.Submit(t.Context(), client, sizes)
		if err == nil {
			_, err = job.Await(t.Context())
		}
		if err != nil || runs.Load() != int64(len(sizes)) {
			t.Errorf("%d items have run %d times, with the error %v", len(sizes), runs.Load(), err)
		}
	})
}

// A step's upload must not lift the timeout of the next step.
func TestSlowLink_TheStepAfterAnUploadHasItsTimeout(t *testing.T) {
	steps := durable.Define("steps", func(ctx context.Context, _ int) (string, error) {
		large := func(context.Context) (string, error) { return strings.Repeat("x", 100_000), nil }
		if _, err := durable.Step(ctx, "large", large); err != nil {
			return "", err
		}
		return durable.Step(ctx, "late", func(context.Context) (string, error) {
			time.Sleep(8 * time.Second)
			return "late", nil
		})
	}, sdk.HardTimeout(5*time.Second), sdk.NoRetry())
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 1}).carry)
		c.StartWorker(sdk.WorkerConfig{}, steps)
		began := time.Now()
		job, err := steps.Submit(t.Context(), client, 0)
		if err == nil {
			_, err = job.Await(t.Context())
		}
		took := time.Since(began)
		if err == nil || !strings.Contains(err.Error(), "its timeout") || took < 15*time.Second {
			t.Errorf("after %v, the job has the error %v, want the timeout of its second step", took, err)
		}
	})
}

func TestSlowLink_AHelloDoesNotRestartAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		c.ConfigureClients((&slowLink{window: 1, release09: true}).carry)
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
