//go:build full && linux

package proxytest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

type proxy struct {
	name, scheme, port, path string
	nginx                    bool
	config                   func(*site) string
	short                    string // the fault of the default run
}

func (p proxy) url() string { return p.scheme + "://" + proxyHost + ":" + p.port + p.path }

func repository(path string) string {
	abs, _ := filepath.Abs("../../../" + path)
	return abs
}

// shipped returns a configuration of docs/deploy for nodes without TLS. The package deploytest tests
// those for nodes with a secret.
func shipped(name string) func(*site) string {
	return func(s *site) string {
		config, err := os.ReadFile(repository("docs/deploy/" + name))
		if err != nil {
			s.t.Fatal(err)
		}
		return string(config)
	}
}

var proxies = []proxy{
	{"haproxy", "http", "7490", "", false, shipped("haproxy-insecure.cfg"), "restart the proxy"},
	{"stock nginx", "http", "7481", "", true, func(*site) string {
		return `upstream ff { server 10.0.0.1:7400; server 10.0.0.2:7400; server 10.0.0.3:7400; }
			server { listen 7481; location / { proxy_pass http://ff; proxy_http_version 1.1; } }`
	}, "kill the leader"},
	{"nginx with a prefix", "http", "7480", "/fanfold", true, shipped("nginx-insecure.conf"), ""},
	{"nginx with TLS and grpc_pass", "https", "7443", "", true, shipped("nginx-insecure.conf"), ""},
	{"a forward to a follower", "http", "7491", "", false, func(s *site) string {
		return "defaults\n timeout connect 5s\n timeout client 60s\n timeout server 60s\nlisten one\n " +
			"bind :7491\n server n " + nodeAddress((s.leader()+1)%3) + "\n"
	}, ""},
}

// users are clients and workers of every kind, which know only a proxy's address.
type users struct {
	*site
	url     string
	env     []string
	client  *sdk.Client
	workers []string // the prefixes of their tasks
	python  bool
}

func TestProxies(t *testing.T) {
	root := newSite(t)
	for _, p := range proxies {
		t.Run(p.name, func(t *testing.T) {
			s := *root
			s.t = t
			running := s.startProxy(p)
			u := newUsers(&s, p.url())
			u.useEverything()
			for _, fault := range []string{"kill the leader", "restart the proxy", "freeze the leader"} {
				if !*all && fault != p.short {
					continue
				}
				leader := s.leader()
				if p.port == "7491" && strings.Contains(string(s.read("proxy.conf")), nodeAddress(leader)) {
					kill(running) // the follower has become the leader
					running = s.startProxy(p)
				}
				u.survive(fault, func() (heal func()) {
					switch fault {
					case "kill the leader":
						kill(root.nodes[leader])
						return func() { root.startNode(leader) }
					case "freeze the leader":
						_ = root.nodes[leader].Process.Signal(syscall.SIGSTOP)
						return func() { _ = root.nodes[leader].Process.Signal(syscall.SIGCONT) }
					}
					kill(running)
					time.Sleep(2 * time.Second) // longer than the reconnect grace period of a direct connection
					running = s.startProxy(p)
					return func() {}
				})
			}
		})
	}
}

const holdScript = `name=$(tr -d '"'); echo started >>$name.starts; until [ -e $name.done ]; do sleep 0.2; done; echo "\"$name\""`

func newUsers(s *site, url string) *users {
	u := &users{site: s, url: url, workers: []string{"go", "exec"},
		env: []string{
			"FANFOLD_ADDR=" + url, "PYTHONPATH=" + repository("sdk/python"), "PYTHONDONTWRITEBYTECODE=1",
			"NODE_EXTRA_CA_CERTS=" + os.Getenv("SSL_CERT_FILE"),
		}}
	var err error
	if u.client, err = sdk.NewClient(sdk.ClientConfig{Addresses: []string{url}}); err != nil {
		s.t.Fatal(err)
	}
	w := sdk.NewWorker(u.client, sdk.WorkerConfig{DrainTimeout: time.Second})
	w.Register(sdk.NewTask("go.echo", func(_ context.Context, text string) (string, error) { return text, nil }),
		sdk.NewTask("go.hold", func(ctx context.Context, name string) (string, error) {
			s.write(name+".starts", string(s.read(name+".starts"))+"started\n")
			for ctx.Err() == nil && s.read(name+".done") == nil {
				time.Sleep(50 * time.Millisecond)
			}
			return name, context.Cause(ctx)
		}))
	var worker sync.WaitGroup
	ctx := s.t.Context()
	worker.Go(func() { _ = w.Run(ctx) })
	s.t.Cleanup(func() { worker.Wait(); _ = u.client.Close() })
	s.start("exec", u.env, *fanfold, "worker", "exec", "--task", "exec.echo", "--", "cat")
	s.start("exec", u.env, *fanfold, "worker", "exec", "--task", "exec.hold", "--", "sh", "-c", holdScript)
	u.python = has("python3")
	if u.python {
		s.start("python", u.env, "python3", repository("jepsen-lite/internal/proxytest/testdata/tasks.py"), "work")
		u.workers = append(u.workers, "python")
	}
	return u
}

func has(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// call runs a task that returns its input.
func (u *users) call(task, input string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	job, err := sdk.Declare[string, string](task).Submit(ctx, u.client, input)
	if err == nil {
		var got string
		if got, err = job.Await(ctx); err == nil && got != input {
			err = fmt.Errorf("the result is %.50q", got)
		}
	}
	if err != nil {
		u.t.Errorf("%s: %v", task, err)
	}
}

func (u *users) cli(args ...string) string {
	return u.run(u.env, append([]string{*fanfold}, args...)...)
}

func (u *users) useEverything() {
	t, large := u.t, strings.Repeat("x", 3<<20)
	for _, w := range u.workers {
		u.call(w+".echo", "hello")
		u.call(w+".echo", large)
	}
	texts := make([]string, 1000)
	for i := range texts {
		texts[i] = fmt.Sprintf("%3000d", i)
	}
	jobs, err := sdk.SubmitBatch(t.Context(), u.client, sdk.Declare[string, string]("go.echo"), texts)
	if err != nil {
		t.Fatal(err)
	}
	for i, job := range jobs {
		if got, err := job.Await(t.Context()); got != texts[i] || err != nil {
			t.Fatalf("job %d of a bulk: %v", i, err)
		}
	}
	if u.python {
		u.run(u.env, "python3", repository("jepsen-lite/internal/proxytest/testdata/tasks.py"), "submit")
	}
	if out := u.cli("submit", "--task", "exec.echo", "-i", `"from the shell"`, "--wait"); !strings.Contains(out, "from the shell") {
		t.Errorf("submit --wait: %s", out)
	}
	u.cli("job", "watch", jobs[0].ID())
	if out := u.cli("cluster", "hash"); strings.Count(out, "\n") < 4 {
		t.Errorf("cluster hash: %s", out)
	}
	backup := filepath.Join(t.TempDir(), "fanfold.backup")
	u.cli("backup", backup)
	u.cli("backup", "verify", backup)
	if page := u.http("GET", "/", ""); !strings.Contains(page, "<html") {
		t.Errorf("the dashboard: %.200s", page)
	}
	for language, file := range map[string]string{"node": "worker.mjs", "ruby": "worker.rb"} {
		if !has(language) {
			continue
		}
		worker := u.start(language, u.env, language, repository("docs/examples/http/"+file))
		var job struct{ ID string }
		text := strings.Repeat("x", 600_000) // above the inline limit, and below that of nginx
		_ = json.Unmarshal([]byte(u.http("POST", "/v1/jobs", `{"task":"`+language+`.shout","input":{"text":"`+text+`"}}`)), &job)
		if got := u.http("GET", "/v1/jobs/"+job.ID+"/result?waitMs=30000", ""); got != `{"text":"`+strings.ToUpper(text)+`"}` {
			t.Errorf("the worker in %s: %.200s", language, got)
		}
		kill(worker)
	}
}

func (u *users) http(method, path, body string) string {
	r, _ := http.NewRequestWithContext(u.t.Context(), method, u.url+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}).Do(r)
	if err != nil {
		u.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return string(text)
}

// survive injects a fault while every worker runs a task, and logs how long each takes to run a new
// one.
func (u *users) survive(fault string, inject func() (heal func())) {
	var held, fresh sync.WaitGroup
	run := time.Now().Format("150405.000")
	for _, w := range u.workers {
		held.Go(func() { u.call(w+".hold", w+run) })
		u.eventually(w+" holds a task", func() bool { return u.read(w+run+".starts") != nil })
	}
	heal := inject()
	began, times := time.Now(), make([]string, len(u.workers)+1)
	for i, w := range u.workers {
		fresh.Go(func() {
			u.call(w+".echo", "again")
			times[i] = fmt.Sprintf("%s %.1f s", w, time.Since(began).Seconds())
		})
	}
	fresh.Go(func() {
		if out, err := u.command(u.env, "timeout", "60", *fanfold, "job", "list").CombinedOutput(); err != nil {
			u.t.Errorf("job list: %v: %s", err, out)
		}
		times[len(u.workers)] = fmt.Sprintf("command line %.1f s", time.Since(began).Seconds())
	})
	fresh.Wait()
	u.t.Logf("%s: %s", fault, strings.Join(times, ", "))
	if *all && fault == "freeze the leader" {
		time.Sleep(20*time.Second - time.Since(began)) // beyond the TTL of leases
	}
	for _, w := range u.workers {
		u.write(w+run+".done", "done")
	}
	held.Wait()
	heal()
	for _, w := range u.workers {
		if starts := string(u.read(w + run + ".starts")); starts != "started\n" {
			u.t.Errorf("%s: the task of %s ran %d times", fault, w, strings.Count(starts, "\n"))
		}
	}
}
