//go:build full && linux

package proxytest

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var (
	all     = flag.Bool("all", false, "run every fault behind every proxy")
	fanfold = flag.String("fanfold", "", "the binary to test; the tests skip without it, unless -all builds it")
)

const (
	proxyHost = "10.77.0.1"
	insideEnv = "FANFOLD_PROXIES_INSIDE"
)

// TestMain runs the tests again in a network namespace of their own, which has no way out.
func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv(insideEnv) != "" {
		os.Exit(m.Run())
	}
	os.Exit(enter())
}

// enter skips the tests unless a flag asks for them. In that case, tests that cannot run fail.
func enter() int {
	if *fanfold == "" && !*all {
		fmt.Println("skipped: the tests need -fanfold or -all")
		return 0
	}
	for _, program := range []string{"nginx", "haproxy", "ip", "nsenter", "unshare", "openssl"} {
		if _, err := exec.LookPath(program); err != nil {
			fmt.Println("the tests cannot run:", err)
			return 1
		}
	}
	if out, err := exec.Command("unshare", "-n", "true").CombinedOutput(); err != nil {
		fmt.Printf("the tests need the right to create network namespaces, so run them as root: %v: %s", err, out)
		return 1
	}
	args := append([]string{"-n"}, os.Args...)
	if *fanfold == "" {
		dir, _ := os.MkdirTemp("", "proxies")
		defer os.RemoveAll(dir)
		build := append([]string{"build", "-o", dir}, child.BuildFlags(child.BuildTags(false))...)
		if out, err := exec.Command("go", append(build, "../../../cmd/fanfold")...).CombinedOutput(); err != nil {
			fmt.Printf("%v: %s", err, out)
			return 1
		}
		args = append(args, "-fanfold", filepath.Join(dir, "fanfold"))
	}
	inside := exec.Command("unshare", args...)
	inside.Env = append(os.Environ(), insideEnv+"=1")
	inside.Stdout, inside.Stderr = os.Stdout, os.Stderr
	_ = inside.Run()
	return inside.ProcessState.ExitCode()
}

// site is three nodes and their proxies in a second namespace. Packets from the test's namespace to
// the nodes vanish, as at a firewall.
type site struct {
	t      *testing.T
	dir    string
	holder string // the ID of the process that keeps the namespace
	nodes  [3]*exec.Cmd
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir()}
	s.holder = strconv.Itoa(s.start("holder", nil, "unshare", "-n", "sleep", "infinity").Process.Pid)
	own, _ := os.Readlink("/proc/self/ns/net")
	s.eventually("the namespace exists", func() bool { ns, _ := os.Readlink("/proc/" + s.holder + "/ns/net"); return ns != own })
	s.run(nil, "sh", "-ec", `ip link set lo up
		ip link add name out type veth peer name in netns `+s.holder+`
		ip addr add 10.77.0.2/24 dev out; ip link set out up
		ip neigh add 10.77.0.254 lladdr 02:00:00:00:00:01 dev out; ip route add 10.0.0.0/24 via 10.77.0.254`)
	s.run(nil, s.inside("sh", "-ec", `ip link set lo up; for i in 1 2 3; do ip addr add 10.0.0.$i/32 dev lo; done
		ip addr add `+proxyHost+`/24 dev in; ip link set in up`)...)
	s.run(nil, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=proxy",
		"-addext", "subjectAltName=IP:"+proxyHost, "-keyout", "proxy.key", "-out", "proxy.crt")
	t.Setenv("SSL_CERT_FILE", filepath.Join(s.dir, "proxy.crt"))
	for i := range s.nodes {
		s.startNode(i)
	}
	s.leader()
	return s
}

func (s *site) inside(args ...string) []string {
	return append([]string{"nsenter", "-t", s.holder, "-n"}, args...)
}

func nodeAddress(i int) string { return fmt.Sprintf("10.0.0.%d:7400", i+1) }

func (s *site) startNode(i int) {
	var peers []string
	for n := range s.nodes {
		peers = append(peers, fmt.Sprintf("n%d=10.0.0.%[1]d:7401/%s", n+1, nodeAddress(n)))
	}
	id := fmt.Sprint("n", i+1)
	s.nodes[i] = s.start(id, nil, s.inside(*fanfold, "server", "--id", id, "--data", id, "--api", nodeAddress(i),
		"--raft", fmt.Sprintf("10.0.0.%d:7401", i+1), "--peers", strings.Join(peers, ","), "--insecure")...)
}

// leader waits until all nodes respond and agree on a leader, and returns its position.
func (s *site) leader() (leader int) {
	s.eventually("all nodes know the leader", func() bool {
		named := map[string]int{}
		for i := range s.nodes {
			out, _ := s.command(nil, s.inside(*fanfold, "--address", nodeAddress(i), "cluster", "status", "-o", "json")...).Output()
			_, rest, _ := strings.Cut(strings.ReplaceAll(string(out), " ", ""), `"leader_id":"n`)
			named[rest[:min(1, len(rest))]]++
		}
		for leader = range s.nodes {
			if named[strconv.Itoa(leader+1)] == len(s.nodes) {
				return true
			}
		}
		return false
	})
	return leader
}

// startProxy starts nginx or haproxy with a configuration, and waits for its port.
func (s *site) startProxy(p proxy) *exec.Cmd {
	config, args := p.config(s), []string{"haproxy", "-f", "proxy.conf"}
	if p.nginx {
		config = "user root; daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\nhttp { access_log off;\n" +
			"client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;\n" + config + "}"
		args = []string{"nginx", "-p", s.dir, "-e", "stderr", "-c", "proxy.conf"}
	}
	s.write("proxy.conf", strings.ReplaceAll(config, "/etc/fanfold", s.dir))
	cmd := s.start("proxy", nil, s.inside(args...)...)
	s.eventually("the proxy listens", func() bool {
		conn, err := net.Dial("tcp", net.JoinHostPort(proxyHost, p.port))
		return err == nil && conn.Close() == nil
	})
	return cmd
}

func (s *site) command(env []string, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), env...)
	return cmd
}

func (s *site) run(env []string, args ...string) string {
	s.t.Helper()
	out, err := s.command(env, append([]string{"timeout", "60"}, args...)...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v\n%.2000s", args, err, out)
	}
	return string(out)
}

// start runs a program until the test ends. Its output is shown if the test fails.
func (s *site) start(name string, env []string, args ...string) *exec.Cmd {
	s.t.Helper()
	t, cmd := s.t, s.command(env, args...)
	log, err := os.CreateTemp(s.dir, name+"-*.log")
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		kill(cmd)
		_ = log.Close()
		if out, _ := os.ReadFile(log.Name()); t.Failed() && len(out) > 0 {
			t.Logf("%s:\n%s", name, out[max(0, len(out)-1500):])
		}
	})
	return cmd
}

func kill(cmd *exec.Cmd) {
	if cmd.ProcessState == nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	}
}

func (s *site) write(name, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) read(name string) []byte {
	content, _ := os.ReadFile(filepath.Join(s.dir, name))
	return content
}

func (s *site) eventually(what string, holds func() bool) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("waited a minute until %s", what)
		}
	}
}
