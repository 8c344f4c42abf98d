//go:build full && unix

package conformance

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	fanfold     = flag.String("fanfold", "", "the binary of the nodes; without it the tests skip")
	source      = flag.String("source", "../../..", "the checkout whose SDKs and example workers are tested")
	shortLease  = flag.Duration("lease", 3*time.Second, "the lease TTL in scenarios that outlast it; raise it on a busy machine")
	waitLimit   = flag.Duration("wait", time.Minute, "how long a scenario waits for one event")
	concurrency = flag.Int("concurrency", 16, "how many scenarios run at once")
	chosen      []string
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goDriverArgument {
		os.Exit(runGoDriver(os.Args[2]))
	}
	flag.Func("driver", "a built-in driver's `NAME`, or NAME=COMMAND; repeatable (default: the built-in ones that can run)", func(v string) error {
		chosen = append(chosen, v)
		return nil
	})
	// Python compiles its modules once for all scenarios, outside the checkout.
	cache, err := os.MkdirTemp("", "conformance")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(cache)
	_ = os.Setenv("PYTHONPYCACHEPREFIX", cache)
	_ = os.Unsetenv("PYTHONDONTWRITEBYTECODE")
	m.Run()
}

// A feature is something that not every driver has. A driver from the command line must have all
// but errorCallbacks.
type feature string

const (
	client         feature = "a client"
	namespaces     feature = "namespaces"
	errorOptions   feature = "permanent and declared errors, and retry delays"
	progress       feature = "progress"
	logs           feature = "log lines"
	background     feature = "a worker that runs without a call that could return its error"
	blocking       feature = "heartbeats that are independent of its handlers"
	ownThread      feature = "a thread for heartbeats"
	routeRetries   feature = "retries after a proxy's 404"
	embedding      feature = "a shutdown that is separate from the end of its process"
	mutualTLS      feature = "client certificates"
	errorCallbacks feature = "error callbacks"
	stopReasons    feature = "the cluster's reasons for stopping a task"
	decoding       feature = "inputs that can fail to decode"
)

type driver struct {
	name    string
	command []string
	lacks   []feature
	example *example // the command's last argument is made from it
	// otherWaits are the client's operations that work like result, with another implementation.
	otherWaits []string
}

func (d driver) has(f feature) bool { return !slices.Contains(d.lacks, f) }

func builtInDrivers(t *testing.T) []driver {
	self, err := os.Executable()
	must(t, err)
	python := func(pool string) []string { return []string{"python3", absolute(t, "drivers/driver.py"), pool} }
	ruby := []string{"ruby", "-I", absolute(t, *source, "sdk/ruby/lib"), absolute(t, "drivers/driver.rb")}
	plain := []feature{
		client, namespaces, errorOptions, progress, blocking, embedding, mutualTLS, errorCallbacks, stopReasons,
		background,
	}
	thin := []feature{logs, errorCallbacks, stopReasons} // their workers use /v1/
	return []driver{
		{
			name: "go", command: []string{self, goDriverArgument},
			lacks: []feature{errorCallbacks, routeRetries, background},
		},
		{name: "python", command: python("processes"), lacks: []feature{background}, otherWaits: []string{"asyncResult"}},
		// Its client is the same.
		{name: "python-threads", command: python("threads"), lacks: []feature{client, blocking, background}},
		{name: "ruby", command: ruby, lacks: append(thin, background, decoding)},
		{name: "dotnet", command: []string{"fanfold-dotnet-driver"}, lacks: thin}, // .ci/dotnet builds it
		{name: "node-example", command: []string{"node"}, lacks: append(plain, ownThread), example: &nodeExample},
		{name: "ruby-example", command: []string{"ruby"}, lacks: plain, example: &rubyExample},
	}
}

// drivers returns the drivers that the flags select.
func drivers(t *testing.T) (all []driver) {
	if *fanfold == "" {
		t.Skip("pass -fanfold with the path of the binary")
	}
	builtIn := builtInDrivers(t)
	for _, v := range chosen {
		if name, command, ok := strings.Cut(v, "="); ok && strings.TrimSpace(command) != "" {
			all = append(all, driver{name: name, command: strings.Fields(command), lacks: []feature{errorCallbacks}})
		} else if i := slices.IndexFunc(builtIn, func(d driver) bool { return d.name == v }); i >= 0 {
			all = append(all, builtIn[i])
		} else {
			t.Fatalf("-driver %s is neither built in nor NAME=COMMAND", v)
		}
	}
	if len(chosen) > 0 {
		return all
	}
	return slices.DeleteFunc(builtIn, func(d driver) bool {
		_, err := exec.LookPath(d.command[0])
		if err != nil {
			t.Logf("skipping %s: %v", d.name, err)
		}
		return err != nil
	})
}

type scenario struct {
	name  string
	run   func(*world)
	needs feature
}

// scenarios lists the slowest first, so that they overlap with the others.
var scenarios = []scenario{
	{"SlowLink", slowLink, embedding},
	{"RejectedUploads", rejectedUploads, embedding},
	{"RejectedWait", forEachWait(rejectedWait), client},
	{"LostResult", forEachWait(lostResult), client},
	{"Outage", outage, ""},
	{"HiddenLeader", hiddenLeader, ""},
	{"Failover", failover, ""},
	{"SilentWait", forEachWait(silentWait), client},
	{"SilentWorker", silentWorker, ""},
	{"LostSession", lostSession, ""},
	{"BlockedSlots", blockedSlots, ownThread},
	{"ProxyErrors404", proxyErrors(http.StatusNotFound), ""},
	{"ProxyErrors502", proxyErrors(http.StatusBadGateway), ""},
	{"AdvertisedProxy", advertisedProxy, ""},
	{"ProxyAtStartup", proxyAtStartup, embedding},
	{"Rejection", rejection, embedding},
	{"Heartbeats", heartbeats, ""},
	{"BlockedRuntime", blockedRuntime, blocking},
	{"Proxy", behindProxy, ""},
	{"ProxyBodyLimits", proxyBodyLimits, embedding},
	{"ProxyBodyLimitOfBatch", proxyBodyLimitOfBatch, embedding},
	{"ProxyBodyLimitOfResult", proxyBodyLimitOfResult, embedding},
	{"ProxyBodyLimitAndCancel", proxyBodyLimitAndCancel, embedding},
	{"RemovedNodeWorker", removedNodeWorker, ""},
	{"RemovedNodeClient", forEachWait(removedNodeClient), client},
	{"ShutdownKeeps", shutdownKeeps, embedding},
	{"ShutdownReports", shutdownReports, ""},
	{"ShutdownExits", shutdownExits, ""},
	{"ShutdownReleases", shutdownReleases, ""},
	{"ShutdownFinishes", shutdownFinishes, ""},
	{"Timeout", timeout, ""},
	{"Cancellation", cancellation, ""},
	{"Tokens", tokens, ""},
	{"UntrustedNode", untrustedNode, ""},
	{"Results", results, ""},
	{"Errors", taskErrors, ""},
	{"NoEffect", noEffect, errorOptions},
	{"OddOutcomes", oddOutcomes, ""},
	{"Values", workerValues, ""},
	{"LargeValues", largeValues, ""},
	{"Progress", progressAndLogs, progress},
	{"RetryDelay", retryDelay, errorOptions},
	{"Scheduling", scheduling, client},
	{"Priority", priority, client},
	{"RateLimit", rateLimit, client},
	{"Client", clientCalls, client},
	{"ClientValues", clientValues, client},
}

func TestConformance(t *testing.T) {
	all := drivers(t)
	shared := sharedNode(t)
	for _, d := range all {
		if d.command[0] == "python3" { // or many processes would compile the same modules at once
			_ = newWorld(t, d, shared).command("client").Run() // a failure shows in the scenarios
		}
	}
	// Scenarios mostly wait, so t.Parallel, which runs one for each CPU, would be too slow.
	var running sync.WaitGroup
	free := make(chan struct{}, max(*concurrency, 1))
	for _, s := range scenarios {
		for _, d := range all {
			free <- struct{}{}
			running.Go(func() {
				defer func() { <-free }()
				t.Run(fmt.Sprintf("%s/%s", d.name, s.name), func(t *testing.T) {
					if !d.has(s.needs) {
						t.Skipf("it lacks %s", s.needs)
					}
					s.run(newWorld(t, d, shared))
				})
			})
		}
	}
	running.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func absolute(t *testing.T, path ...string) string {
	abs, err := filepath.Abs(filepath.Join(path...))
	must(t, err)
	return abs
}
