//go:build full && linux

package operatortest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

var guideHosts = []string{"a", "b", "c"}

const guideTimeout = 2 * time.Minute

// guideSite is the machines of TestGuide or TestMembership.
type guideSite struct {
	t        *testing.T
	dir      string
	hosts    map[string]*guideHost // the nodes, and the other machines of the test
	members  []string              // the hosts that the operator gives to --hosts
	office   *guideHost            // runs the backup and the operator's commands
	app      *application
	intruder string // the operator's file that d has as its secret
}

// guideHost is a machine with its own network, /etc/hosts and files, which runs one service.
type guideHost struct {
	name, dir string
	network   *processMachine
	service   *exec.Cmd
	exited    chan struct{} // closed when the service has exited
}

// newGuideSite creates the machines a, b, c and office, and the given others.
func newGuideSite(t *testing.T, others ...string) *guideSite {
	g := &guideSite{t: t, dir: newProcessSite(t).dir, hosts: map[string]*guideHost{}}
	g.members = slices.Clone(guideHosts)
	g.intruder = "other.secret"
	names := "127.0.0.1 localhost\n"
	all := slices.Concat(guideHosts, others, []string{"office"})
	for i, name := range all {
		h := &guideHost{name: name, dir: filepath.Join(g.dir, name)}
		h.network = &processMachine{id: "host-" + name, host: fmt.Sprint(Subnet, i+1)}
		g.hosts[name] = h
		names += h.network.host + " " + name + "\n"
		g.check(os.Mkdir(h.dir, 0o700))
		g.plug(h)
		t.Cleanup(func() {
			h.kill()
			g.check(h.network.unplug())
			if t.Failed() {
				t.Logf("the end of the log of %s:\n%s", name, h.logTail(6000))
			}
		})
	}
	for name, h := range g.hosts {
		own := names
		if name == "b" { // as Debian installs it
			own = strings.Replace(names, h.network.host+" b", "127.0.1.1 b", 1)
		}
		g.check(os.WriteFile(h.dir+".hosts", []byte(own), 0o600))
	}
	g.office = g.hosts["office"]
	// TestMain has given this process its own mounts.
	g.check(syscall.Mount(g.office.dir+".hosts", "/etc/hosts", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { g.check(syscall.Unmount("/etc/hosts", syscall.MNT_DETACH)) })
	return g
}

func (g *guideSite) plug(h *guideHost) {
	g.check(h.network.plug())
	g.check(script("ip link set " + h.network.id + " master " + bridge + " up"))
}

func (h *guideHost) secret() string { return filepath.Join(h.dir, "secret") }
func (h *guideHost) log() string    { return filepath.Join(filepath.Dir(h.dir), h.name+".log") }

func (h *guideHost) logText() string {
	log, _ := os.ReadFile(h.log()) // a host that has run nothing has none
	return string(log)
}

func (h *guideHost) logged(text string) int { return strings.Count(h.logText(), text) }

func (h *guideHost) logTail(bytes int) string {
	log := h.logText()
	return log[max(0, len(log)-bytes):]
}

// command returns a line of the manual, to be run on h with its paths moved into the test's directory.
func (h *guideHost) command(line string) *exec.Cmd {
	line = strings.NewReplacer(
		"/etc/fanfold/secret", h.secret(),
		"/var/lib/fanfold", filepath.Join(h.dir, "data"),
		"/backups/", filepath.Dir(h.dir)+"/backups/",
		"fanfold ", *fanfold+" ",
	).Replace(line)
	cmd := exec.Command("nsenter", h.network.namespace(), "unshare", "--mount",
		"sh", "-ec", "mount --bind "+h.dir+".hosts /etc/hosts; "+line)
	cmd.Dir = h.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + h.dir}
	return cmd
}

// serve starts a line of the manual as the service of h.
func (g *guideSite) serve(h *guideHost, line string) {
	log, err := os.OpenFile(h.log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	g.check(err)
	defer log.Close()
	service := h.command("exec " + line)
	service.Stderr = log
	service.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	g.check(service.Start())
	exited := make(chan struct{})
	go func() {
		_ = service.Wait() // ProcessState has the outcome
		close(exited)
	}()
	h.service = service
	h.exited = exited
}

// hasExited reports whether the service has ended, after which its ProcessState may be read.
func (h *guideHost) hasExited() bool {
	select {
	case <-h.exited:
		return true
	default:
		return false
	}
}

// program returns another service of the machine h, with a log of its own.
func (g *guideSite) program(h *guideHost, name string) *guideHost {
	p := &guideHost{name: name, dir: h.dir, network: h.network}
	g.t.Cleanup(func() {
		p.kill()
		if g.t.Failed() {
			g.t.Logf("the end of the log of %s:\n%s", name, p.logTail(1500))
		}
	})
	return p
}

func (h *guideHost) kill() {
	if h.service != nil {
		_ = h.service.Process.Kill() // it may have exited
		<-h.exited
		h.service = nil
	}
}

// quote returns the first line of a page that starts with prefix, apart from its indentation.
func (g *guideSite) quote(page, prefix string) string {
	text, err := os.ReadFile("../../../docs/" + page)
	g.check(err)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, prefix) {
			return line
		}
	}
	g.t.Fatalf("docs/%s has no command %q", page, prefix)
	return ""
}

func (g *guideSite) nodes() (all []*guideHost) {
	for _, name := range guideHosts {
		all = append(all, g.hosts[name])
	}
	return all
}

func (g *guideSite) startNode(name string) {
	g.serve(g.hosts[name], g.quote("operations.md", "fanfold server --hosts")+" --data /var/lib/fanfold")
}

func (g *guideSite) startBackup() { g.serve(g.office, g.quote("operations.md", "fanfold backup")) }

// destroy replaces a machine by an empty one, without a last packet.
func (g *guideSite) destroy(name string) {
	h := g.hosts[name]
	g.check(h.network.unplug())
	h.kill()
	g.check(os.RemoveAll(h.dir))
	g.check(os.Mkdir(h.dir, 0o700))
	g.plug(h)
}

// install copies one of the operator's files to every node, as its secret.
func (g *guideSite) install(file string) {
	for _, h := range g.nodes() {
		g.installOn(h, file)
	}
}

func (g *guideSite) installOn(h *guideHost, file string) {
	g.must(g.office.command("cp -p " + file + " " + h.secret()))
}

func (g *guideSite) admin(words string) *exec.Cmd {
	return g.office.command("fanfold " + words + g.clusterFlags())
}

func (g *guideSite) clusterFlags() string {
	return " --hosts " + strings.Join(g.members, ",") + " --secret-file /etc/fanfold/secret"
}

func (g *guideSite) status() string {
	out, _ := g.admin("cluster status").CombinedOutput() // callers wait for the text that they expect
	return string(out)
}

func (g *guideSite) awaitVoters() {
	want := fmt.Sprintf("%d of %[1]d voters", len(g.members))
	g.await(want, func() bool { return strings.Contains(g.status(), want) })
}

// leader waits for a leader, and returns its ID.
func (g *guideSite) leader() string {
	var found []string
	g.await("a leader", func() bool {
		found = regexp.MustCompile(`(?m)^(\w) +leader `).FindStringSubmatch(g.status())
		return found != nil
	})
	return found[1]
}

// stage checks that every running node rejects a client without a token, and a node with another secret.
func (g *guideSite) stage(name string) {
	g.t.Log(name)
	d := g.hosts["d"]
	g.installOn(d, g.intruder)
	// A real node hangs up first, so the nodes' own check needs a client that does not.
	intruder, err := secret.OpenNode(d.secret(), "a")
	g.check(err)
	for _, h := range g.nodes() {
		if h.service == nil {
			continue
		}
		g.checkRejects(h.name)
		g.checkRejects(h.name, *intruder.Current().Cert)
		rejections := d.logged(h.name + ":7400 has another secret")
		g.serve(d, "fanfold server --id d --data /var/lib/fanfold --api d:7400 --raft d:7401 "+
			"--secret-file /etc/fanfold/secret --join "+h.name+":7400")
		g.await(h.name+" to reject d", func() bool { return d.logged(h.name+":7400 has another secret") > rejections })
		d.kill()
	}
	if status := g.status(); strings.Contains(status, "d:7400") {
		g.t.Fatalf("d has joined:\n%s", status)
	}
}

// checkRejects calls a node without a token, and with the given certificate or none.
func (g *guideSite) checkRejects(host string, own ...tls.Certificate) {
	folder, err := certs.Open(filepath.Join(g.office.dir, "certs"))
	g.check(err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: folder.Current().Roots, Certificates: own}}
	defer transport.CloseIdleConnections()
	for _, call := range []struct{ method, path string }{
		{method: http.MethodPost, path: apiv1connect.FanfoldClusterStatusProcedure},
		{method: http.MethodPost, path: apiv1connect.FanfoldCreateTokenProcedure},
		{method: http.MethodGet, path: "/backup"},
		{method: http.MethodGet, path: "/metrics"},
		{method: http.MethodGet, path: "/ui/"},
	} {
		for _, forwarded := range []string{"", "1"} {
			request, err := http.NewRequest(call.method, "https://"+host+":7400"+call.path, strings.NewReader("{}"))
			g.check(err)
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("X-Fanfold-Forwarded", forwarded)
			response, err := transport.RoundTrip(request)
			g.check(err)
			body, _ := io.ReadAll(io.LimitReader(response.Body, 200)) // only for the message
			_ = response.Body.Close()
			if response.StatusCode != http.StatusUnauthorized {
				g.t.Fatalf("%s answers %s without a token with %s: %s", host, call.path, response.Status, body)
			}
		}
	}
}

func (g *guideSite) await(what string, done func() bool) {
	g.t.Helper()
	for deadline := time.Now().Add(guideTimeout); !done(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.t.Fatalf("waited in vain for %s:\n%s", what, g.status())
		}
	}
}

func (g *guideSite) must(cmd *exec.Cmd) string {
	g.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		g.t.Fatalf("%v: %v: %s", cmd, err, out)
	}
	return string(out)
}

func (g *guideSite) check(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}
