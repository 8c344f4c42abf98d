//go:build full && linux

package operatortest

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/cluster"
)

var (
	fanfold = flag.String("fanfold", "", "the binary that TestProcesses runs, as root; it skips without one")
	seeds   = flag.String("seeds", processSeeds, "the seeds of TestProcesses")
	ext4    = flag.Bool("ext4", true, "give each machine a loop device; without one, a power loss keeps unsynced writes")
)

const insideEnv = "FANFOLD_OPERATOR_INSIDE"

// TestMain runs the tests again in their own namespaces, so that their network reaches nothing
// else, and their disks vanish with them. The test binary is also the Go application of
// TestMembership.
func TestMain(m *testing.M) {
	if role := os.Getenv(roleEnv); role != "" {
		log.Fatal(runGoProgram(role))
	}
	flag.Parse()
	if *fanfold == "" || os.Getenv(insideEnv) != "" {
		os.Exit(m.Run())
	}
	inside := exec.Command(os.Args[0], os.Args[1:]...)
	inside.Env = append(os.Environ(), insideEnv+"=1")
	inside.Stdout = os.Stdout
	inside.Stderr = os.Stderr
	inside.SysProcAttr = &syscall.SysProcAttr{
		Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET,
		Pdeathsig:    syscall.SIGKILL,
	}
	if err := inside.Run(); err != nil {
		fmt.Println("the tests failed, or need to run as root:", err)
		os.Exit(1)
	}
}

// TestProcesses runs the workload on the real binary, with real TCP and ext4.
func TestProcesses(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	for text := range strings.SplitSeq(*seeds, ",") {
		t.Run(text, func(t *testing.T) {
			seed, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			site := newProcessSite(t)
			if err := Run(t.Context(), NewPlan(seed), site, site.dir, t.Logf); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestSlips makes every slip once, in a short plan of its own, which the few seeds cannot.
func TestSlips(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	for _, procedure := range []Procedure{RestoreAll, Replace, LoseDisk, RotateTokens} {
		for _, slip := range slipsOf(procedure) {
			if slip == "" {
				continue
			}
			t.Run(fmt.Sprint(procedure, "/", slip), func(t *testing.T) {
				step := Step{Procedure: procedure, Slip: slip, Fault: Fault{Kind: Kill, Victim: Leader, Moment: 1}}
				site := newProcessSite(t)
				if err := Run(t.Context(), Plan{Steps: []Step{step}}, site, site.dir, t.Logf); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

const (
	bridge        = "br0"
	linkBandwidth = 1 << 20
)

// processSite is a Shell whose machines are network namespaces on a bridge.
type processSite struct {
	t        *testing.T
	dir      string
	machines map[string]*processMachine
}

var _ Shell = (*processSite)(nil)

func newProcessSite(t *testing.T) *processSite {
	// Without an address of its own, a bridge changes it with its ports.
	err := script(
		"ip link add "+bridge+" address 02:00:00:00:ff:ff type bridge",
		"ip address add "+Subnet+"254/24 dev "+bridge,
		"ip link set "+bridge+" up")
	if err != nil {
		t.Fatal(err)
	}
	s := &processSite{t: t, dir: t.TempDir(), machines: map[string]*processMachine{}}
	t.Cleanup(s.close)
	return s
}

func (s *processSite) close() {
	for id, m := range s.machines {
		if err := m.Fail(PowerLoss); err != nil {
			s.t.Error(err)
		}
		if s.t.Failed() {
			s.t.Logf("the end of the log of %s:\n%s", id, m.logTail(8000))
		}
	}
	if err := script("ip link delete " + bridge); err != nil {
		s.t.Error(err)
	}
}

func (s *processSite) NewMachine(id string) (Machine, error) {
	m := &processMachine{id: id, disk: filepath.Join(s.dir, id)}
	s.machines[id] = m
	return m, m.format()
}

func (s *processSite) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (s *processSite) Bandwidth() int { return linkBandwidth }

func (s *processSite) backupFile() string { return filepath.Join(s.dir, "full.backup") }

func (s *processSite) Backup(ctx context.Context, address, certificates, token string) error {
	if err := os.RemoveAll(s.backupFile()); err != nil { // a restored cluster does not replace the old one's backup
		return err
	}
	return execute(exec.CommandContext(ctx, *fanfold, "backup", s.backupFile(),
		"--address", address, "--tls", certificates, "--token", token))
}

func (s *processSite) Command(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, *fanfold, args...)
}

func (s *processSite) DataDir(id string) string { return s.machines[id].data() }

func (s *processSite) Restore(peers []cluster.Peer) error {
	return s.RestoreFrom(s.backupFile(), peers)
}

func (s *processSite) RestoreFrom(path string, peers []cluster.Peer) error {
	dir := s.t.TempDir()
	flags := []string{"--peers", peersFlag(peers), "--data", dir}
	if len(peers) == 1 {
		flags = []string{"--id", peers[0].ID, "--data", filepath.Join(dir, peers[0].ID)}
	}
	commands := []*exec.Cmd{exec.Command(*fanfold, append([]string{"restore", path}, flags...)...)}
	for _, p := range peers {
		data := s.machines[p.ID].data()
		commands = append(commands, exec.Command("cp", "-a", filepath.Join(dir, p.ID), data))
		commands = append(commands, exec.Command("sync", "--file-system", data))
	}
	return execute(commands...)
}

func peersFlag(peers []cluster.Peer) string {
	var entries []string
	for _, p := range peers {
		entries = append(entries, fmt.Sprintf("%s=%s/%s", p.ID, p.RaftAddress, p.APIAddress))
	}
	return strings.Join(entries, ",")
}

// execute runs commands until one fails.
func execute(commands ...*exec.Cmd) error {
	for _, cmd := range commands {
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w: %s", cmd, err, output)
		}
	}
	return nil
}

// script is execute for commands whose arguments contain no spaces.
func script(lines ...string) error {
	var commands []*exec.Cmd
	for _, line := range lines {
		words := strings.Fields(line)
		commands = append(commands, exec.Command(words[0], words[1:]...))
	}
	return execute(commands...)
}
