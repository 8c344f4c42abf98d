//go:build full && linux

package operatortest

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

var pythonSDK = flag.String("python-sdk", "../../../sdk/python", "the directory of the Python SDK for TestMembership")

const (
	// roleEnv turns the test binary into a "worker" or a "client".
	roleEnv  = "FANFOLD_OPERATOR_ROLE"
	queueEnv = "SHOP_QUEUE"

	// A client logs one of these for each job. testdata/shop.py does the same.
	jobFinished = "job finished"
	jobFailed   = "job failed: "

	// jobTimeout is below guideTimeout, so that a job that hangs is reported with its error.
	jobTimeout = guideTimeout * 3 / 4
)

// nginxConfig has both routes of docs/deploy/nginx.conf, for nodes that require TLS. Its argument
// is the list of servers. Each route has its own upstream, because nginx would otherwise reuse an
// idle HTTP/1.1 connection for gRPC, and the reverse.
const nginxConfig = `user root; daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
    upstream calls { %[1]s keepalive 64; }
    upstream streams { %[1]s keepalive 64; }
    server {
        listen 7480;
        location / {
            proxy_pass https://calls;
            proxy_ssl_server_name on;
            proxy_ssl_verify on;
            proxy_ssl_trusted_certificate ca.crt;
            proxy_http_version 1.1;
            proxy_set_header Connection "";
            proxy_set_header Via "1.1 nginx";
        }
    }
    server {
        listen 7443 ssl http2;
        ssl_certificate proxy/lb/tls.crt;
        ssl_certificate_key proxy/lb/tls.key;
        client_max_body_size 0;
        location / {
            grpc_pass grpcs://streams;
            grpc_ssl_server_name on;
            grpc_ssl_verify on;
            grpc_ssl_trusted_certificate ca.crt;
            grpc_set_header Via "2 nginx";
        }
    }
}`

// startProxy starts nginx in front of every machine that will ever run a node. It has no health
// checks, so calls also reach nodes that have not joined yet, and those that have been removed.
func (m *membershipSite) startProxy() {
	lb := m.hosts["lb"]
	var servers strings.Builder
	for _, name := range nodeHosts {
		fmt.Fprintf(&servers, "server %s:7400 fail_timeout=1s; ", m.hosts[name].network.host)
	}
	config := fmt.Appendf(nil, nginxConfig, &servers)
	m.check(os.WriteFile(filepath.Join(lb.dir, "nginx.conf"), config, 0o600))
	m.must(m.office.command("fanfold secret ca /etc/fanfold/secret > ../lb/ca.crt"))
	m.must(lb.command("fanfold tls init proxy lb=lb"))
	m.must(m.hosts["app"].command("mkdir certs; cp ../lb/proxy/ca.crt certs"))
	m.serve(lb, "nginx -p . -e stderr -c nginx.conf")
}

// isolateApplications leaves their machine only a route to the proxy. A client that can reach the
// leader's address uses it, and would never meet a follower.
func (m *membershipSite) isolateApplications() {
	app := m.hosts["app"]
	m.must(app.command("ip route del " + Subnet + "0/24; ip route add " + m.hosts["lb"].network.host + " dev eth0"))
	for _, name := range nodeHosts {
		if route, err := app.command("ip route get " + m.hosts[name].network.host).Output(); err == nil {
			m.t.Fatalf("the applications have a route to %s: %s", name, route)
		}
	}
}

// shop is an application in one language, on one route of the proxy. It has a queue of its own, so
// that no other worker can do the jobs of one that has stalled.
type shop struct {
	client, worker *guideHost
	workerCommand  string
	reported       int // how many of the client's failures the test has reported
}

// startShops starts a Go and a Python application on each route.
func (m *membershipSite) startShops() {
	tokens := " FANFOLD_TOKEN=" + m.createToken("app") + " FANFOLD_WORKER_TOKEN=" + m.createToken("worker")
	self, err := os.Executable()
	m.check(err)
	python := fmt.Sprintf("PYTHONPATH='%s:%s' PYTHONDONTWRITEBYTECODE=1 SHOP_TIMEOUT=%v python3 -m ",
		m.absolute(*pythonSDK), m.absolute("testdata"), jobTimeout.Seconds())
	for route, address := range map[string]string{
		"http": "FANFOLD_ADDR=http://lb:7480",
		"grpc": "FANFOLD_ADDR=https://lb:7443 FANFOLD_TLS=certs",
	} {
		env := "env " + address + tokens
		m.startShop("go-"+route, env, roleEnv+"=client '"+self+"'", roleEnv+"=worker '"+self+"'")
		// Without the quotes, guideHost.command would replace the module's name with the binary's path.
		m.startShop("python-"+route, env, python+"shop", python+"'fanfold' worker shop --pool threads")
	}
}

func (m *membershipSite) startShop(name, env, client, worker string) {
	env += " " + queueEnv + "=" + name + " "
	s := &shop{
		client:        m.program(m.hosts["app"], name+"-client"),
		worker:        m.program(m.hosts["app"], name+"-worker"),
		workerCommand: env + worker,
	}
	m.serve(s.worker, s.workerCommand)
	m.serve(s.client, env+client)
	m.shops = append(m.shops, s)
}

func (m *membershipSite) absolute(path string) string {
	path, err := filepath.Abs(path)
	m.check(err)
	return path
}

// checkShops waits until every application has run a few more jobs, and reports what has gone wrong
// since the last call. A client runs one job at a time, so all its earlier jobs have ended by then.
func (m *membershipSite) checkShops(procedure string) {
	const moreJobs = 10
	before := map[*shop]int{}
	for _, s := range m.shops {
		before[s] = s.client.logged(jobFinished)
	}
	for _, s := range m.shops {
		m.await(s.client.name+" to finish jobs", func() bool {
			m.checkShop(s, procedure)
			return s.client.logged(jobFinished) >= before[s]+moreJobs
		})
	}
	for _, s := range m.shops {
		m.checkShop(s, procedure)
	}
}

var failedJob = regexp.MustCompile(jobFailed + `(.*)\n`)

func (m *membershipSite) checkShop(s *shop, procedure string) {
	if failures := failedJob.FindAllStringSubmatch(s.client.logText(), -1)[s.reported:]; len(failures) > 0 {
		m.t.Errorf("%s: %d jobs of %s failed, the first with: %s",
			procedure, len(failures), s.client.name, failures[0][1])
		s.reported += len(failures)
	}
	if s.client.hasExited() {
		m.t.Fatalf("%s: %s ended with %v", procedure, s.client.name, s.client.service.ProcessState)
	}
	if s.worker.hasExited() {
		m.t.Errorf("%s: %s ended with %v:\n%s",
			procedure, s.worker.name, s.worker.service.ProcessState, s.worker.logTail(400))
		m.serve(s.worker, s.workerCommand) // so that the later procedures are judged too
	}
}

// runGoProgram is the Go counterpart of testdata/shop.py. It returns only if the program has
// failed.
func runGoProgram(role string) error {
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	queue := os.Getenv(queueEnv)
	double := sdk.NewTask(queue, func(_ context.Context, n int) (int, error) { return 2 * n, nil }, sdk.Queue(queue))
	if role == "worker" {
		worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{queue: 4}})
		worker.Register(double)
		return fmt.Errorf("the worker has stopped: %w", worker.Run(context.Background()))
	}
	for n := 0; ; n++ {
		if err := runJob(client, double, n); err != nil {
			log.Print(jobFailed, err)
		} else {
			log.Print(jobFinished)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func runJob(client *sdk.Client, double *sdk.Task[int, int], n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), jobTimeout)
	defer cancel()
	job, err := double.Submit(ctx, client, n)
	if err != nil {
		return fmt.Errorf("submitting: %w", err)
	}
	result, err := job.Await(ctx)
	if err != nil {
		return fmt.Errorf("awaiting %s: %w", job.ID(), err)
	}
	if result != 2*n {
		return fmt.Errorf("the result of %s is %d, want %d", job.ID(), result, 2*n)
	}
	return nil
}
