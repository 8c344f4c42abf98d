//go:build full

package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// These tests start nodes with the arguments and variables from the files in docs/deploy. Only the
// addresses and the data directory are replaced.

func TestDeploy_TheImageRunsANode(t *testing.T) {
	var args []string
	if err := json.Unmarshal([]byte(deployValue(t, "Containerfile", `\nCMD (.*)`)), &args); err != nil {
		t.Fatal(err)
	}
	d := newDeployment(t)
	d.start("127.0.0.1", deployValue(t, "Containerfile", `\nVOLUME (.*)`), args)
	d.serves(1, "127.0.0.1:7400", "/readyz")
}

// The unit runs with the variables that the Debian package installs.
func TestDeploy_TheUnitRunsANode(t *testing.T) {
	var env []string
	for _, name := range []string{"ID", "HOST", "PEERS"} {
		env = append(env, name+"="+deployValue(t, "release.sh", `\n\t+`+name+`=(.*)`))
	}
	args := unitArguments(t, "fanfold.service", env...)
	d := newDeployment(t)
	d.start("127.0.0.1", "/var/lib/"+deployValue(t, "fanfold.service", `\nStateDirectory=(.*)`), args)
	d.serves(1, "127.0.0.1:7400", "/readyz")
}

// With HOSTS, the units run the commands of the guide, whatever else the package has put in their
// variables. The guide itself is tested in cluster/internal/operatortest.
func TestDeploy_TheUnitsTakeTheTwoSettings(t *testing.T) {
	env := []string{"HOSTS=a,b,c", "ID=n1", "HOST=127.0.0.1", "CREDENTIALS_DIRECTORY=/run/c", "DESTINATION=/backups/"}
	for unit, want := range map[string]string{
		"fanfold.service":        "server --hosts a,b,c --secret-file /run/c/secret --data /var/lib/fanfold",
		"fanfold-backup.service": "backup /backups/ --follow --keep 48 --hosts a,b,c --secret-file /run/c/secret",
	} {
		if got := strings.Join(unitArguments(t, unit, env...), " "); got != want {
			t.Errorf("%s runs %q, want %q", unit, got, want)
		}
		if path := deployValue(t, unit, `\nLoadCredential=secret:(.*)`); path != "/etc/fanfold/secret" {
			t.Errorf("%s loads the secret from %s", unit, path)
		}
	}
	// A backup whose key file is missing must fail, and not encrypt with a public string.
	placeholder := t.TempDir() + "/backup.key"
	text := deployValue(t, "fanfold-backup.service", `\nSetCredential=backup.key:(.*)`)
	if err := os.WriteFile(placeholder, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, _ := exec.Command("fanfold", "backup", "verify", t.TempDir(), "--key-file", placeholder).CombinedOutput()
	if !bytes.Contains(out, []byte("the key must be")) {
		t.Errorf("the placeholder is accepted as a key: %s", out)
	}
}

// unitArguments returns the arguments that a unit's shell passes to fanfold, given its variables.
func unitArguments(t *testing.T, unit string, env ...string) []string {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs sh")
	}
	script := deployValue(t, unit, `(?s)\nExecStart=/bin/sh -c '(.*?)'\n`)
	script = strings.NewReplacer("\\\n", " ", "$$", "$", "exec /usr/local/bin/fanfold", `printf '%s\n'`).Replace(script)
	shell := exec.Command("sh", "-c", script)
	shell.Env = env
	out, err := shell.Output()
	if err != nil {
		t.Fatal(unit, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
}

func deployFile(t *testing.T, name string) string {
	text, err := os.ReadFile("../../docs/deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// deployValue returns the first group of pattern's match in a deployment file.
func deployValue(t *testing.T, name, pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(deployFile(t, name))
	if found == nil {
		t.Fatalf("%s has no %s", name, pattern)
	}
	return found[1]
}

// deployment runs, on this machine, nodes that are configured for other machines.
type deployment struct {
	t     *testing.T
	free  []string
	here  map[string]string // local addresses, by the address in the file
	ended chan error
}

func newDeployment(t *testing.T) *deployment {
	if testing.Short() {
		t.Skip("starts processes")
	}
	t.Parallel()
	free, err := child.Ports(10)
	if err != nil {
		t.Fatal(err)
	}
	return &deployment{t: t, free: free, here: map[string]string{}, ended: make(chan error, len(free))}
}

// local replaces each address in text with its own loopback port.
func (d *deployment) local(text string) string {
	return regexp.MustCompile(`[\w.-]+:\d+`).ReplaceAllStringFunc(text, func(address string) string {
		if d.here[address] == "" {
			if len(d.free) == 0 {
				d.t.Fatalf("%s is none of the addresses of five nodes: %v", address, d.here)
			}
			d.here[address], d.free = d.free[0], d.free[1:]
		}
		return d.here[address]
	})
}

// start runs the node of a host, on which only the files below volume persist.
func (d *deployment) start(host, volume string, args []string) {
	line := strings.Join(args, "=")
	if !strings.Contains(line, "--data="+volume) {
		d.t.Fatalf("%q: the data is not in %s", args, volume)
	}
	for _, flag := range []string{"--api", "--raft"} { // on loopback, the node would not detect this
		if strings.Contains(line, flag+"=0.0.0.0:") && !strings.Contains(line, flag+"-advertise=") {
			d.t.Fatalf("%q: on all interfaces a node needs %s-advertise", args, flag)
		}
	}
	dir := d.t.TempDir()
	cmd, own := exec.CommandContext(d.t.Context(), "fanfold"), strings.NewReplacer("0.0.0.0", host, volume, dir)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, d.local(own.Replace(arg)))
	}
	var running sync.WaitGroup
	running.Go(func() {
		out, err := cmd.CombinedOutput()
		d.t.Logf("%q:\n%s", cmd.Args, out)
		d.ended <- err
	})
	d.t.Cleanup(running.Wait)
}

// serves waits until each address passes the probes, and reports the given number of voters.
func (d *deployment) serves(voters int, addresses string, probes ...string) {
	for address := range strings.SplitSeq(d.local(addresses), ",") {
		for _, path := range probes {
			d.await(address+path, func() bool {
				res, err := http.Get("http://" + address + path)
				return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
			})
		}
		d.await("the voters of "+address, func() bool {
			out, err := exec.Command("fanfold", "cluster", "status", "--address", address).Output()
			return err == nil && bytes.Count(out, []byte(" true ")) == voters
		})
	}
}

func (d *deployment) await(what string, done func() bool) {
	for givenUp := time.After(time.Minute); !done(); {
		select {
		case err := <-d.ended:
			d.t.Fatalf("a node has ended: %v", err)
		case <-givenUp:
			d.t.Fatalf("waited in vain for %s", what)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
