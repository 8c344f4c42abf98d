//go:build full

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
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

func TestDeploy_TheStatefulSetScalesUpDownAndUpAgain(t *testing.T) {
	if !testrun.Nightly() {
		t.Skip("takes ten seconds; set FANFOLD_TEST_NIGHTLY")
	}
	d, three := newDeployment(t), readStatefulSet(t)
	five := three
	five.args = slices.Clone(three.args)
	peers := slices.IndexFunc(five.args, func(arg string) bool { return strings.HasPrefix(arg, "--peers=") })
	five.args[peers] += deployValue(t, "../reference/older-forms.md", "`(,fanfold-3=\\S+)`")
	const first, last = "fanfold-0.fanfold:7400", "fanfold-4.fanfold:7400"
	var pods []*machine
	for i := range 5 {
		pods = append(pods, d.machine(three.volume))
		pods[i].start(three.pod(i))
	}
	d.serves(3, first, "/readyz")
	pods[3].exits(2, "add it to --peers")
	pods[4].exits(2, "add it to --peers")
	scaleUp := func() {
		pods[3].start(five.pod(3))
		pods[4].start(five.pod(4))
		d.serves(5, first+","+last, "/readyz")
		d.await("five voters", func() bool {
			status, _ := d.run(first, "cluster", "status")
			return strings.Count(status, "follower") == 4
		})
	}
	scaleUp()

	pods[4].stop() // scaled down without `cluster remove`
	pods[3].stop()
	d.await("doctor's advice", func() bool {
		report, _ := d.run(first, "doctor")
		return strings.Contains(report, "fanfold cluster remove fanfold-4") && strings.Contains(report, "3 of 5 voters")
	})
	for _, id := range []string{"fanfold-4", "fanfold-3"} {
		if out, ok := d.run(first, "cluster", "remove", id); !ok {
			t.Fatal(out)
		}
	}
	d.serves(3, first, "/readyz")

	for i := 3; i < 5; i++ {
		pods[i].start(five.pod(i))
		pods[i].exits(76, "delete its volume claim")
		if err := os.RemoveAll(pods[i].dir); err != nil {
			t.Fatal(err)
		}
	}
	scaleUp()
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
