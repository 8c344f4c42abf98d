//go:build full && linux

package deploytest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

var fanfold = flag.String("fanfold", "", "absolute path of the binary to test; the tests skip without it")

const timeout = 3 * time.Minute

// TestMain runs the tests again as the first process of new namespaces. Their network has no way
// out, and no process or mount outlives them.
func TestMain(m *testing.M) {
	flag.Parse()
	if *fanfold == "" {
		fmt.Println("skipped: the tests need -fanfold")
		return
	}
	if os.Getenv("FANFOLD_RECIPES_INSIDE") != "" {
		os.Exit(m.Run())
	}
	const prepare = `ip link set lo up
		ip link add name site address 02:00:00:00:00:fe type bridge
		ip addr add 10.0.0.254/24 dev site
		ip link set site up
		mount -t tmpfs none /srv
		exec "$@"`
	args := []string{"--net", "--mount-proc", "--pid", "--kill-child", "sh", "-ec", prepare, "sh"}
	inside := exec.Command("unshare", append(args, os.Args...)...)
	inside.Env = []string{"FANFOLD_RECIPES_INSIDE=1", "PATH=" + os.Getenv("PATH")}
	inside.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // unshare ignores SIGTERM
	inside.Stdout = os.Stdout
	inside.Stderr = os.Stderr
	if err := inside.Run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// site is the operator's machine, and the machines or containers that it can reach.
type site struct {
	t   *testing.T
	dir string // the operator's directory, which has a copy of docs/deploy
	// prelude defines the shell functions that the manual has introduced so far.
	prelude string

	mu       sync.Mutex
	machines map[string]*machine
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir(), machines: map[string]*machine{}}
	s.check(os.CopyFS(s.path("docs/deploy"), os.DirFS("../../../docs/deploy")))
	s.write("hosts", "127.0.0.1 localhost\n")
	s.write("bin/fanfold", "#!/bin/sh\nexec "+*fanfold+` "$@"`)
	t.Cleanup(s.showLogs)
	return s
}

func (s *site) showLogs() {
	logs, _ := filepath.Glob(s.path("*.log"))
	for _, name := range logs {
		if text, _ := os.ReadFile(name); s.t.Failed() && len(text) > 0 {
			s.t.Logf("the end of %s:\n%s", filepath.Base(name), text[max(0, len(text)-1200):])
		}
	}
}

// check may be called from any goroutine, so it does not end the test.
func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Error(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) write(name, text string) {
	s.check(os.MkdirAll(filepath.Dir(s.path(name)), 0o755))
	s.check(os.WriteFile(s.path(name), []byte(text), 0o755))
}

func (s *site) read(name string) string {
	text, err := os.ReadFile(s.path(name))
	s.check(err)
	return string(text)
}

// edit changes one of the operator's files, given pairs of old and new text.
func (s *site) edit(name string, pairs ...string) {
	text := s.read(name)
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			s.t.Fatalf("%s does not contain %q", name, pairs[i])
		}
	}
	s.write(name, strings.NewReplacer(pairs...).Replace(text))
}

func (s *site) page(name string) string {
	text, err := os.ReadFile("../../../docs/" + name)
	s.check(err)
	return string(text)
}

var fenced = regexp.MustCompile("(?s)```\\w+\n(.*?)```")

// block returns the first code block of a page that contains a text.
func (s *site) block(page, text string) string {
	for _, found := range fenced.FindAllStringSubmatch(s.page(page), -1) {
		if strings.Contains(found[1], text) {
			return strings.ReplaceAll(found[1], "s3://BUCKET", "s3://bucket")
		}
	}
	s.t.Fatalf("docs/%s has no code block with %q", page, text)
	return ""
}

// find returns the first group of a pattern's match.
func (s *site) find(text, pattern string) string {
	s.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		s.t.Fatalf("no %s in:\n%s", pattern, text)
	}
	return found[1]
}

// follow runs a code block of the deployment guide, and keeps the functions that it defines.
func (s *site) follow(text string) string {
	s.t.Helper()
	block := s.block("deploy/README.md", text)
	for _, function := range regexp.MustCompile(`\w+\(\) \{.*\n`).FindAllString(block, -1) {
		s.prelude += function
	}
	return s.sh(block)
}

func (s *site) shell(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", s.prelude+script)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.path("bin") + ":" + os.Getenv("PATH"), "HOME=" + s.dir}
	cmd.Env = append(cmd.Env, "AWS_EC2_METADATA_DISABLED=true")
	cmd.WaitDelay = time.Second
	return cmd
}

// try runs a script on the operator's machine.
func (s *site) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := output(s.shell(ctx, script))
	if err != nil {
		return out, fmt.Errorf("%s: %w", script, err)
	}
	return out, nil
}

// output returns what a command prints, and puts its messages into the error.
func output(cmd *exec.Cmd) (string, error) {
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s%s", err, out, &messages)
	}
	return string(out), err
}

func (s *site) sh(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// await repeats a script until it succeeds.
func (s *site) await(script string) {
	s.t.Helper()
	for end := time.Now().Add(timeout); ; time.Sleep(500 * time.Millisecond) {
		_, err := s.try(script)
		if err == nil {
			return
		}
		if time.Now().After(end) || s.t.Failed() {
			s.t.Fatal(err)
		}
	}
}

// process is a program that runs in the background, with its output in a log.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

func (s *site) start(name string, cmd *exec.Cmd) *process {
	log, err := os.OpenFile(s.path(name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	s.check(err)
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	s.check(cmd.Start())
	p := &process{cmd: cmd, exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // ProcessState has the outcome
		close(p.exited)
	}()
	s.t.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

// serve runs a program on the operator's machine until the test ends.
func (s *site) serve(name, command string) *process {
	return s.start(name, s.shell(context.Background(), "exec "+command))
}

func (p *process) stop(signal syscall.Signal) {
	_ = p.cmd.Process.Signal(signal) // it may have exited
	<-p.exited
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// provide gives the operator a command that the test implements.
func (s *site) provide(name string, run func(args []string) (string, error)) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		out, err := run(strings.Split(strings.TrimSuffix(string(body), "\n"), "\n"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, out)
	}))
	s.t.Cleanup(server.Close)
	s.write("bin/"+name, "#!/bin/sh\n"+`printf '%s\n' "$@" | curl -sS --fail-with-body --data-binary @- `+server.URL)
}

// awaitFollowers waits until the cluster that ff reaches has a leader and that many followers.
func (s *site) awaitFollowers(count int) {
	s.t.Helper()
	s.await(fmt.Sprintf(`ff cluster status >status.log; [ "$(grep -c ' follower .* true ' status.log)" = %d ]`, count))
}

// awaitBackup waits until the backup has everything that was acknowledged before the call.
func (s *site) awaitBackup() {
	s.t.Helper()
	const until = `$(ff cluster status -o json | tee status.log | grep -oP 'restorable_until_ms": *"?\K\d+')`
	s.await(fmt.Sprintf(`[ "%s" -gt %d ]`, until, time.Now().UnixMilli()))
}
