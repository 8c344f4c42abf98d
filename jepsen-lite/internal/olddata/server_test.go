//go:build full && unix

package olddata

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
)

// otherForms lists the forms that releases have besides "stopped" and "killed".
var otherForms = map[int][]string{1: {"bolt"}, 9: {"secret"}}

// The server runs in real time. The recordings retain their finished jobs for the longest possible
// time, which ends in 2037.
func TestServer_FinishesTheJobsOfEveryRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	useTemporaryStores(t)
	binary := filepath.Join(t.TempDir(), "fanfold")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", binary, "github.com/fanfold/fanfold/cmd/fanfold")
	build.Env = child.BuildEnv()
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// The subtests mostly wait for elections and leases, and t.Parallel would allow too few.
	var releases sync.WaitGroup
	for minor := 1; minor <= newest; minor++ {
		releases.Go(func() { testRelease(t, binary, minor) })
	}
	releases.Wait()
}

func testRelease(t *testing.T, binary string, minor int) {
	for _, form := range append([]string{"stopped", "killed"}, otherForms[minor]...) {
		t.Run(fmt.Sprintf("0.%d/%s", minor, form), func(t *testing.T) {
			s := newServer(t, binary, minor, form)
			s.finishJobs(t, s.upgrade(t, s.path("data")))
		})
		hasBackup := minor >= 2 && (form == "stopped" || form == "secret")
		if !hasBackup {
			continue
		}
		t.Run(fmt.Sprintf("0.%d/%s/backup", minor, form), func(t *testing.T) {
			s := newServer(t, binary, minor, form)
			must(t, s.run("restore", s.path("backup"), "--id", "n1", "--data", s.path("restored")))
			must(t, s.run("cluster", "resume", "--data", s.path("restored"), "--yes"))
			s.finishJobs(t, s.upgrade(t, s.path("restored")))
		})
	}
}

// A server runs today's binary on a recording.
type server struct {
	*recording
	binary      string
	api, raft   string
	secretFlags []string
	client      sdk.ClientConfig
}

func newServer(t *testing.T, binary string, minor int, form string) *server {
	addresses, err := child.Ports(2)
	must(t, err)
	s := &server{recording: unpack(t, minor, form), binary: binary, api: addresses[0], raft: addresses[1]}
	s.client.Addresses = []string{s.api}
	s.client.Logger = errorLogger(t)
	if form == "secret" {
		token, err := os.ReadFile(s.path("token"))
		must(t, err)
		s.secretFlags = []string{"--secret-file", s.path("secret")}
		s.client.Certificates = s.dir
		s.client.Token = strings.TrimSpace(string(token))
	}
	return s
}

// run runs a command, without the environment's credentials or contexts.
func (s *server) run(args ...string) error {
	cmd := exec.Command(s.binary, slices.Concat(args, s.secretFlags)...)
	cmd.Env = []string{"HOME=" + s.dir, "FANFOLD_ADDR=" + s.api}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("fanfold %s: %w: %s", args[0], err, out)
	}
	return nil
}

// upgrade starts the node and finishes its upgrade. It does not wait for /readyz, which need not
// succeed before that.
func (s *server) upgrade(t *testing.T, dir string) *sdk.Client {
	args := []string{"server", "--id", "n1", "--data", dir, "--api", s.api, "--raft", s.raft}
	node, err := child.StartExecutable(s.binary, "node", s.path("node.log"), append(args, s.secretFlags...)...)
	must(t, err)
	t.Cleanup(func() {
		node.Kill()
		if t.Failed() {
			log, _ := os.ReadFile(node.Log)
			t.Logf("the node's log:\n%s", log)
		}
	})
	// The command gives up soon on a node that does not listen yet.
	deadline := time.Now().Add(2 * time.Minute)
	for {
		err := s.run("cluster", "upgrade", "finish")
		if err == nil {
			break
		}
		if !node.Running() || time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	client, err := sdk.NewClient(s.client)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}
