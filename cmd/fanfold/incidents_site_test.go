//go:build full

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

const siteAddress = "n1:7400"

// site is a node with default settings in virtual time, with its network and disk in memory. Unlike
// those of sdktest, it records its history.
type site struct {
	*testing.T
	network *pipenet.Network
	web     *http.Client
	client  *sdk.Client
	broken  atomic.Bool // the cause of the incident is still there
}

func onSite(t *testing.T, play func(*site)) {
	emptyPools := func() { // Pebble pools channels, which must not enter or leave a bubble
		runtime.GC()
		runtime.GC()
	}
	emptyPools()
	defer emptyPools()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, network: pipenet.New()}
		s.broken.Store(true)
		s.web = &http.Client{Transport: &http.Transport{DialContext: s.network.Dialer("browser")}}
		s.startNode()
		var err error
		s.client, err = sdk.NewClient(sdk.ClientConfig{
			Addresses: []string{siteAddress}, Dialer: s.network.Dialer("app"), Logger: slog.New(slog.DiscardHandler),
		})
		s.must(err)
		t.Cleanup(func() { s.client.Close() })
		play(s)
	})
}

func (s *site) startNode() {
	listener, err := s.network.Listen(siteAddress)
	s.must(err)
	store := raft.NewInmemStore()
	peer := cluster.Peer{ID: "n1", RaftAddress: "n1:7401", APIAddress: siteAddress}
	node, err := cluster.Open(cluster.Config{
		NodeID: peer.ID, Peers: []cluster.Peer{peer}, DataDir: "/data", FS: vfs.NewMem(), APIListener: listener,
		OpenLogs: func(string) (cluster.LogStores, error) {
			return cluster.LogStores{Log: store, Stable: store, Close: func() error { return nil }}, nil
		},
		RaftTransport: func() (raft.Transport, error) {
			_, transport := raft.NewInmemTransport(cluster.ServerAddress(peer.RaftAddress, peer.APIAddress))
			return transport, nil
		},
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return s.network.Dialer(peer.ID)(ctx, "tcp", address)
		},
		WebhookAllow: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, WebhookDial: s.network.Dialer(peer.ID),
		Logger: slog.New(slog.DiscardHandler),
	})
	s.must(err)
	stopped := make(chan error, 1)
	go func() { stopped <- node.Run(context.Background()) }()
	s.Cleanup(func() {
		s.network.Close()
		node.Close()
		<-stopped
		time.Sleep(time.Minute) // a bubble must not end before its goroutines
	})
	time.Sleep(5 * time.Second)
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// behavior is the input of every task. Its zero value succeeds after 50 ms.
type behavior struct {
	Takes time.Duration
	Saves bool
	Fault string // what it does while the site is broken
}

func (s *site) task(name string) *sdk.Task[behavior, int] {
	return sdk.NewTask(name, func(ctx context.Context, b behavior) (int, error) {
		if !s.broken.Load() {
			b.Fault = ""
		}
		if b.Fault == "hang" {
			b.Takes = 1000 * time.Hour
		}
		if b.Saves {
			if err := sdk.Save(ctx, 1); err != nil {
				return 0, err
			}
		}
		select {
		case <-time.After(cmp.Or(b.Takes, 50*time.Millisecond)):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		return 0, map[string]error{
			"fail":   errors.New("connection refused"),
			"die":    sdk.Permanent(errors.New("status 401")),
			"gone":   sdk.Permanent(errors.New("status 410")),
			"long":   sdk.Permanent(errors.New(strings.Repeat("x", 300))),
			"later":  sdk.RetryAfter(errors.New("status 503"), 6*time.Hour),
			"busy":   sdk.RateLimited(errors.New("status 429"), 41*time.Second),
			"snooze": sdk.Snooze(24 * time.Hour),
			"limit":  sdk.RateLimited(errors.New("status 429"), 1767225600*time.Second),
		}[b.Fault]
	})
}

// worker starts a worker, and returns the function that shuts it down gracefully.
func (s *site) worker(name string, tasks ...sdk.Registrable) (stop func()) {
	w := sdk.NewWorker(s.client, sdk.WorkerConfig{Name: name, Logger: slog.New(slog.DiscardHandler)})
	w.Register(tasks...)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := w.Run(ctx); err != nil {
			s.Errorf("worker %s: %v", name, err)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	s.Cleanup(stop)
	time.Sleep(time.Second)
	return stop
}

func (s *site) submit(task string, n int, b behavior, options ...sdk.SubmitOption) {
	s.Helper()
	_, err := sdk.SubmitBatch(s.Context(), s.client, s.task(task), slices.Repeat([]behavior{b}, n), options...)
	s.must(err)
}

// receiver adds a webhook endpoint that answers with a status while the site is broken.
func (s *site) receiver(name string, status int) {
	address := fmt.Sprint("127.0.0.1:", status) // in memory
	listener, err := s.network.Listen(address)
	s.must(err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s.broken.Load() {
			w.WriteHeader(status)
		}
	})}
	go server.Serve(listener)
	s.Cleanup(func() { server.Close() })
	s.run("fanfold webhook endpoint set " + name + " --event job.success --url http://" + address)
}

// run runs a command line that needs no quotes and must succeed, and returns its output.
func (s *site) run(line string) string {
	s.Helper()
	var out strings.Builder
	ctx := apiclient.WithDialer(s.Context(), s.network.Dialer("cli"))
	args := append(strings.Fields(line)[1:], "--address", siteAddress)
	if code := run(ctx, args, strings.NewReader(""), &out, &out); code != 0 {
		s.Fatalf("%s: exit code %d\n%s", line, code, &out)
	}
	return out.String()
}

func (s *site) get(path string) string {
	s.Helper()
	res, err := s.web.Get("http://" + siteAddress + path)
	s.must(err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	s.must(err)
	if res.StatusCode != http.StatusOK {
		s.Fatalf("%s: %s: %s", path, res.Status, body)
	}
	return string(body)
}

func (s *site) contains(text string, parts ...string) {
	s.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.Fatalf("no %q in:\n%s", part, text)
		}
	}
}

var problemSeries = regexp.MustCompile(`(?m)^fanfold_problems\{code="(\w+)".*severe="(\w+)".*} (\d+)$`)

// problems returns all problems, and checks that the metric has exactly those that have not ended.
func (s *site) problems() []*apiv1.Problem {
	s.Helper()
	synctest.Wait()
	api := apiv1connect.NewFanfoldClient(s.web, "http://"+siteAddress)
	res, err := api.ListProblems(s.Context(), new(apiv1.ListProblemsRequest))
	s.must(err)
	var listed, exported []string
	for _, p := range res.Problems {
		if p.EndedMs == 0 {
			listed = append(listed, fmt.Sprint(p.Code, p.Severe))
		}
	}
	for _, m := range problemSeries.FindAllStringSubmatch(s.get("/metrics"), -1) {
		n, _ := strconv.Atoi(m[3])
		exported = append(exported, slices.Repeat([]string{m[1] + m[2]}, n)...)
	}
	slices.Sort(listed)
	slices.Sort(exported)
	if !slices.Equal(listed, exported) {
		s.Fatalf("the list has %q, and the metric %q", listed, exported)
	}
	return res.Problems
}

// listed returns the current problem with a code.
func (s *site) listed(code string) *apiv1.Problem {
	s.Helper()
	all := s.problems()
	i := slices.IndexFunc(all, func(p *apiv1.Problem) bool { return p.Code == code && p.EndedMs == 0 })
	if i < 0 {
		s.Fatalf("no %s in %v", code, all)
	}
	return all[i]
}

// alerts checks that a problem stays severe for longer than the alert rule waits, and that doctor
// and the overview show it.
func (s *site) alerts(code string, evidence ...string) (p *apiv1.Problem) {
	s.Helper()
	for range 5 {
		time.Sleep(time.Minute)
		if p = s.listed(code); !p.Severe {
			s.Fatalf("not severe: %v", p)
		}
	}
	s.Logf("%s. %s %s Run: %s", p.Title, p.Evidence, p.Advice, p.Command)
	s.contains(p.Title+". "+p.Evidence, evidence...)
	s.contains(s.run("fanfold doctor"), p.Title+" (severe)", p.Command)
	s.contains(s.get("/ui/overview"), p.Title)
	return p
}

// resolve removes the cause of a problem and runs its command. Soon after, no problem must be left.
func (s *site) resolve(p *apiv1.Problem) {
	s.Helper()
	s.broken.Store(false)
	s.run(p.Command)
	s.allEnd()
}

func (s *site) allEnd() {
	s.Helper()
	time.Sleep(45 * time.Second)
	for _, p := range s.problems() {
		if p.EndedMs == 0 {
			s.Errorf("it has not ended: %v", p)
		}
	}
}

// healthyFor lets time pass, in which no problem may be severe or have one of the given codes, and
// no worker may be blamed.
func (s *site) healthyFor(d time.Duration, codes ...string) {
	s.Helper()
	for step := min(d, max(d/10, 15*time.Second)); d > 0; d -= step {
		time.Sleep(step)
		for _, p := range s.problems() {
			if p.Severe || p.Code == "WORKER_FAILING" || slices.Contains(codes, p.Code) {
				s.Fatalf("a false alarm: %v", p)
			}
		}
	}
}
