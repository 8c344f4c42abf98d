//go:build full && unix

package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var fanfold = flag.String("fanfold", "", "absolute path of the fanfold binary, for the tests with a cluster")

// publicURL stands for a load balancer. The tests replace it with the replica that they choose.
const publicURL = "https://articles.example"

// TestMain runs the service if it is called by that name, which saves building it.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "webservice" {
		main()
		return
	}
	m.Run()
}

// site is a working directory with ./webservice.
type site struct {
	*testing.T
	dir  string
	mail mailbox
}

func newSite(t *testing.T) *site {
	t.Parallel() // these tests mostly wait for elections and leases
	dir := t.TempDir()
	must(0, os.Symlink(must(os.Executable()), filepath.Join(dir, "webservice")))
	return &site{T: t, dir: dir, mail: mailbox(filepath.Join(dir, "webservice-data", "mail"))}
}

func (s *site) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), program, args...)
	cmd.Dir = s.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FANFOLD_") })
	cmd.Stderr = s.Output()
	return cmd
}

func (s *site) start(cmd *exec.Cmd) *exec.Cmd {
	must(0, cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() })
	return cmd
}

func (s *site) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatal("still waiting for ", what)
		}
	}
}

// awaitMail returns the first line of the only message with a subject.
func (s *site) awaitMail(subject string) string {
	s.Helper()
	s.await("one message "+subject, func() bool { return len(s.mail.find(subject)) == 1 })
	return s.mail.find(subject)[0]
}

// replica is a process of the service.
type replica struct {
	*site
	address string
	cmd     *exec.Cmd
}

func (s *site) startReplica(env ...string) *replica {
	address := must(child.Ports(1))[0]
	cmd := s.command("./webservice", "-listen", address, "-url", publicURL)
	cmd.Env = slices.Concat(cmd.Env, env, []string{"USERS=ann:secret,editor:secret"})
	s.start(cmd)
	s.await("a replica", func() bool {
		_, err := http.Head("http://" + address)
		return err == nil
	})
	return &replica{site: s, address: address, cmd: cmd}
}

// request posts the form, or gets the path if there is none.
func (r *replica) request(user, path string, form url.Values) (res *http.Response) {
	base := url.URL{Scheme: "http", Host: r.address}
	if user != "" {
		base.User = url.UserPassword(user, "secret")
	}
	browser := &http.Client{Timeout: 2 * time.Minute}
	if form == nil {
		res = must(browser.Get(base.String() + path))
	} else {
		res = must(browser.PostForm(base.String()+path, form))
	}
	r.Cleanup(func() { _ = res.Body.Close() })
	return res
}

// wantText reads a response up to the given text.
func (r *replica) wantText(res *http.Response, text string) {
	r.Helper()
	var read strings.Builder
	for lines := bufio.NewScanner(io.TeeReader(res.Body, &read)); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	r.Fatalf("%s: %s, without %q:\n%s", res.Request.URL.Path, res.Status, text, &read)
}

func (r *replica) submit(title, text string) (id string) {
	page := r.request("ann", "/articles", url.Values{"title": {title}, "text": {text}})
	return page.Request.URL.Query().Get("article")
}

func (r *replica) follow(user, id string) *http.Response {
	return r.request(user, "/articles/"+id+"/progress", nil)
}

// accept opens the mailed link, reloads it while it says to try again, and answers once.
func (r *replica) accept(title string) {
	r.Helper()
	link := strings.TrimPrefix(r.awaitMail("Review: "+title), publicURL)
	r.await("the link", func() bool { return r.request("", link, nil).StatusCode != http.StatusServiceUnavailable })
	r.wantText(r.request("", link, url.Values{"answer": {"1"}}), "Thank you")
	r.awaitMail("Accepted: " + title)
}

// useEverything takes an article through the service, with the author and the editor at replicas
// that may differ.
func useEverything(authors, editors *replica) {
	id := authors.submit("Tides", "High\nand low")
	progress := authors.follow("ann", id)
	authors.wantText(progress, "Waiting for the editor")
	editors.wantText(editors.request(editor, "/fanfold/ui/jobs", nil), id)
	editors.wantText(editors.request(editor, "/fanfold/ui/schedules", nil), "0 7 * * *")
	editors.wantText(editors.follow(editor, id), "404")
	for _, user := range []string{"", "ann"} {
		editors.wantText(editors.request(user, "/fanfold/ui/jobs", nil), "Please log in")
		editors.wantText(editors.request(user, "/fanfold/answer/ui/jobs", nil), "no longer valid")
	}
	editors.accept("Tides")
	authors.wantText(progress, "Accepted on")
}

func TestService_Alone(t *testing.T) {
	alone := newSite(t).startReplica()
	useEverything(alone, alone)
	first := alone.submit("Echo", "Twice")
	if alone.submit("Echo", "Twice") != first || alone.submit("Echo", "Edited") == first {
		t.Error("want one job for each distinct article")
	}
	alone.wantText(alone.follow("ann", "junk"), "404")
	alone.wantText(alone.request("ann", "/articles", url.Values{"title": {"a\tb"}}), "needs a title")
}

func TestService_StartsDuringAnOutage(t *testing.T) {
	r := newSite(t).startReplica("FANFOLD_ADDR=" + must(child.Ports(1))[0])
	r.wantText(r.request("ann", "/", nil), "Submit an article")
}

func TestService_UnderChaos(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil || *fanfold == "" {
		t.Skip("needs curl and -fanfold")
	}
	s := newSite(t)
	must(0, os.Symlink(must(filepath.Abs("chaos.sh")), filepath.Join(s.dir, "chaos.sh")))
	verdict, err := s.command(*fanfold, "chaos", "app", "--worker", "./chaos.sh serve", "--load", "./chaos.sh load",
		"--check", "./chaos.sh check", "--allow-unfinished", "--settle", "0s", "--time", "8s", "--seed", "1",
		"--dir", "run").Output()
	t.Logf("%s", verdict)
	if err != nil {
		t.Fatal(err)
	}
}

// servers are three nodes, the first of which has the directory of the embedded one.
type servers struct {
	*site
	api       []string
	processes []*exec.Cmd
}

func (s *site) grow() *servers {
	c := &servers{site: s, api: must(child.Ports(3))}
	for i, raft := range must(child.Ports(3)) {
		id := fmt.Sprint("n", i+1)
		args := []string{"server", "--id", id, "--api", c.api[i], "--raft", raft}
		if i == 0 {
			args = append(args, "--data", "webservice-data/node")
		} else {
			args = append(args, "--data", id, "--join", c.api[0])
		}
		c.processes = append(c.processes, s.start(s.command(*fanfold, args...)))
	}
	s.await("two followers", func() bool { return strings.Count(c.status(), " follower ") == 2 })
	return c
}

func (c *servers) status() string {
	table, _ := c.command(*fanfold, "cluster", "status", "--address", strings.Join(c.api, ",")).Output()
	return string(table)
}

func (c *servers) leader() *os.Process {
	leader := -1
	c.await("a leader", func() bool {
		for row := range strings.Lines(c.status()) {
			if strings.Contains(row, " leader ") && leader < 0 {
				leader = slices.IndexFunc(c.api, func(address string) bool { return strings.Contains(row, address) })
			}
		}
		return leader >= 0
	})
	return c.processes[leader].Process
}

func TestService_GrowsIntoReplicasWithJobsAndLinksInFlight(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	s := newSite(t)
	alone := s.startReplica()
	for _, title := range []string{"Winds", "Waves", "Reefs"} {
		alone.submit(title, "Short")
		s.awaitMail("Review: " + title)
	}
	interrupted := alone.submit("Storms", strings.Repeat("Long\n", 10))
	alone.wantText(alone.follow("ann", interrupted), "data:")
	must(0, alone.cmd.Process.Kill())
	_ = alone.cmd.Wait()

	cluster := s.grow()
	setting := "FANFOLD_ADDR=" + strings.Join(cluster.api, ",")
	first := s.startReplica(setting)
	second := s.startReplica(setting)
	progress := second.follow("ann", interrupted)
	first.accept("Winds")
	useEverything(first, second)

	frozen := cluster.leader()
	must(0, frozen.Signal(syscall.SIGSTOP))
	first.accept("Waves")
	must(0, frozen.Signal(syscall.SIGCONT))

	must(0, first.cmd.Process.Signal(syscall.SIGTERM))
	if err := first.cmd.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	must(0, cluster.leader().Kill())
	second.accept("Reefs")
	second.accept("Storms")
	second.wantText(progress, "Accepted on")
	second.wantText(second.request(editor, "/fanfold/ui/jobs", nil), interrupted)
}
