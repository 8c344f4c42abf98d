//go:build full

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// These tests follow the manual's procedures for changing the members of a deployed cluster.

// machine is a host whose node is started and stopped, and whose volume outlives it.
type machine struct {
	d      *deployment
	volume string // its path in the deployment file
	dir    string // its path here
	cmd    *exec.Cmd
	log    bytes.Buffer
}

func (d *deployment) machine(volume string) *machine {
	m := &machine{d: d, volume: volume, dir: d.t.TempDir()}
	d.t.Cleanup(func() {
		if m.cmd != nil && m.cmd.ProcessState == nil {
			_ = m.cmd.Wait() // the test's context has killed it
		}
		d.t.Logf("log of %s:\n%s", m.dir, &m.log)
	})
	return m
}

func (m *machine) start(host string, args []string) {
	m.cmd = exec.CommandContext(m.d.t.Context(), "fanfold")
	for _, arg := range args {
		m.cmd.Args = append(m.cmd.Args, m.d.local(strings.NewReplacer("0.0.0.0", host, m.volume, m.dir).Replace(arg)))
	}
	m.log.Reset()
	m.cmd.Stderr = &m.log
	if err := m.cmd.Start(); err != nil {
		m.d.t.Fatal(err)
	}
}

// exits waits for the node to exit with a code, and with advice in its log.
func (m *machine) exits(code int, advice string) {
	m.d.t.Helper()
	if err := m.cmd.Wait(); m.cmd.ProcessState.ExitCode() != code || !strings.Contains(m.log.String(), advice) {
		m.d.t.Fatalf("%q ended with %v, want code %d and %q:\n%s", m.cmd.Args, err, code, advice, &m.log)
	}
}

func (m *machine) stop() {
	m.d.t.Helper()
	if err := m.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		m.d.t.Skipf("this platform cannot stop a node gracefully: %v", err)
	}
	m.exits(0, "")
}

// run runs a command against the node at an address, and returns its output whatever its exit code.
func (d *deployment) run(address string, args ...string) (output string, ok bool) {
	out, err := exec.Command("fanfold", append(args, "--address", d.local(address))...).CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		d.t.Fatal(err)
	}
	return string(out), err == nil
}

// unitArgs returns the unit's arguments for a node of a three-node cluster.
func unitArgs(t *testing.T, id, host string) []string {
	peers := deployValue(t, "fanfold.service", `PEERS=(\S+)`)
	return unitArguments(t, "fanfold.service", "ID="+id, "HOST="+host, "PEERS="+peers)
}

func TestDeploy_TheUnitFollowsANewHostAndStopsAtAWrongID(t *testing.T) {
	d := newDeployment(t)
	var nodes []*machine
	for i := range 3 {
		nodes = append(nodes, d.machine("/var/lib/fanfold"))
		nodes[i].start("", unitArgs(t, fmt.Sprint("n", i+1), fmt.Sprint("10.0.0.", i+1)))
	}
	d.serves(3, "10.0.0.3:7400", "/readyz")
	moved := nodes[2]
	moved.stop()

	final := strings.Fields(deployValue(t, "fanfold.service", `\nRestartPreventExitStatus=(.*)`))
	for id, code := range map[string]int{"n2": 6, "n9": 2} {
		moved.start("", unitArgs(t, id, "10.0.0.3"))
		moved.exits(code, id)
		if !slices.Contains(final, fmt.Sprint(code)) {
			t.Errorf("systemd restarts a node that exits with %d", code)
		}
	}

	moved.start("", unitArgs(t, "n3", "10.0.0.9"))
	d.serves(3, "10.0.0.9:7400", "/readyz")
	d.await("the cluster to list the new address", func() bool {
		status, _ := d.run("10.0.0.9:7400", "cluster", "status")
		return strings.Contains(status, d.local("10.0.0.9:7401"))
	})
}
