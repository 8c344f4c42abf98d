//go:build full && linux

package deploytest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// newAccessSite has the hosts a, b and c at 10.0.0.1 to 10.0.0.3, with a secret and certificates in /etc/fanfold.
func newAccessSite(t *testing.T) *site {
	s := newSite(t)
	for _, host := range []string{"a", "b", "c"} {
		s.machine(host)
	}
	s.sh(`mkdir etc ca; fanfold secret create etc/secret; fanfold secret ca etc/secret >ca/ca.crt
		fanfold tls init etc/tls n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 --client app`)
	s.check(syscall.Mount(s.path("hosts"), "/etc/hosts", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { s.check(syscall.Unmount("/etc/hosts", syscall.MNT_DETACH)) })
	return s
}

// run runs a shell command on a host, whose /data and /var/lib/fanfold are the directory data-HOST.
func (s *site) run(host, command string, mounts ...mount) *process {
	data := s.volume("data-" + host)
	c := container{host: host, mounts: slices.Concat(mounts, []mount{
		{source: s.path("etc"), target: "/etc/fanfold"},
		{source: data, target: "/data"},
		{source: data, target: "/var/lib/fanfold"},
	})}
	return s.start(host, s.command(c, "/bin/sh", "-c", command))
}

// unit returns the command of the node's unit, with its variables.
func (s *site) unit(variables string) string {
	script := s.find(s.page("deploy/fanfold.service"), `(?s)\nExecStart=/bin/sh -c '(.*?)'\n`)
	script = strings.NewReplacer("\\\n", " ", "$$", "$", "/usr/local/bin", "").Replace(script)
	return "export CREDENTIALS_DIRECTORY=/etc/fanfold " + variables + "; " + script
}

// wantRefusal checks that a command on a host exits with code 2, and that its last words have a text.
func (s *site) wantRefusal(host, command, text string) {
	s.t.Helper()
	p := s.run(host, command)
	select {
	case <-p.exited:
	case <-time.After(30 * time.Second):
		s.t.Fatalf("%s keeps running", command)
	}
	log := s.read(host + ".log")
	if code := p.cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(log[max(0, len(log)-600):], text) {
		s.t.Fatalf("%s: got exit code %d, want 2 and %q", command, code, text)
	}
}

// wantClosed calls host a from another network namespace without a credential. control is the same
// call with one, without which a dead node would pass.
func (s *site) wantClosed(control string) {
	s.t.Helper()
	s.await(control + " job list")
	for _, host := range s.addressesOfA() {
		for _, scheme := range []string{"http", "https"} {
			for _, path := range []string{"/backup", "/v1/jobs", "/ui/jobs", "/metrics"} {
				url := scheme + "://" + net.JoinHostPort(host, "7400") + path
				if code := status(unverified.Get(url)); code != 0 && code != 401 {
					s.t.Errorf("%s answers a stranger with %d", url, code)
				}
			}
		}
		if err := checkRaftPort(net.JoinHostPort(host, "7401")); err != nil {
			s.t.Errorf("the Raft port of %s: %v", host, err)
		}
	}
}

// addressesOfA returns the IPv4 address of host a and, if the kernel has IPv6, an IPv6 address.
func (s *site) addressesOfA() []string {
	if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
		return []string{"10.0.0.1"}
	}
	s.sh(fmt.Sprintf(`ip addr replace fd00::fe/64 dev site nodad
		nsenter -t %d -n ip addr replace fd00::1/64 dev eth0 nodad`, s.machine("a").holder))
	return []string{"10.0.0.1", "fd00::1"}
}

// checkRaftPort fails unless a port is closed, or speaks TLS and hangs up on a caller without a certificate.
func checkRaftPort(address string) error {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second)) // cannot fail on an open connection
	secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	if err := secured.Handshake(); err != nil {
		return fmt.Errorf("no TLS: %w", err)
	}
	if _, err := secured.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("it keeps a stranger's connection")
	}
	return nil
}

func TestAccess_NoStartIsOpenByDefault(t *testing.T) {
	s := newAccessSite(t)
	var image []string
	s.check(json.Unmarshal([]byte(s.find(s.page("deploy/Containerfile"), `\nCMD (.*)`)), &image))
	const server = "exec /fanfold server --id n1 --data /data "
	for _, command := range []string{
		"exec /fanfold " + strings.Join(image, " "),
		s.unit("ID=n1 HOST=10.0.0.1"),
		server + "--raft 10.0.0.1:7401",
		server + "--api [::]:7400 --api-advertise 127.0.0.1:7400",
		server + "--api 10.0.0.1:7400 --ignore-tokens",
		server + "--api 10.0.0.1:7400 --join 10.0.0.2:7400",
		"exec /fanfold dev --api 10.0.0.1:7400",
		"exec /fanfold dev --nodes 3 --raft 10.0.0.1:7401",
	} {
		s.wantRefusal("a", command, "--insecure")
	}
	s.sh(`[ -z "$(find data-a -type f ! -name LOCK)" ]`)

	inside := fmt.Sprintf("nsenter -t %d -n fanfold --address 127.0.0.1:7400", s.machine("a").holder)
	for _, command := range []string{"exec /fanfold dev", server, s.unit("ID=n1 HOST=127.0.0.1")} {
		node := s.run("a", command)
		s.wantClosed(inside)
		node.stop(syscall.SIGTERM)
	}
}

func TestAccess_NoSlipOpensANode(t *testing.T) {
	const (
		everywhere = "exec /fanfold server --id n1 --data /data --api :7400 --api-advertise 10.0.0.1:7400 "
		bothPorts  = everywhere + "--raft :7401 --raft-advertise 10.0.0.1:7401 "
		byCert     = "fanfold --address 10.0.0.1:7400 --tls etc/tls/app"
		bySecret   = "fanfold --address 10.0.0.1:7400 --secret-file etc/secret"
	)
	for name, c := range map[string]struct{ command, owner, demands string }{
		"secret":     {bothPorts + "--secret-file /etc/fanfold/secret", bySecret, "with --secret-file"},
		"tls":        {bothPorts + "--tls /etc/fanfold/tls/n1", byCert, "with --tls"},
		"any-client": {bothPorts + "--tls /etc/fanfold/tls/n1 --any-client", byCert, "with --tls"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAccessSite(t)
			node := s.run("a", c.command)
			s.wantClosed(c.owner)
			s.sh(c.owner + " token create root --role admin >root.token")
			holder := "FANFOLD_TOKEN=$(cat root.token) " + c.owner
			if _, err := s.try(holder + " token revoke root"); (err == nil) != (name == "secret") {
				t.Errorf("revoking the last token: %v", err)
			}
			s.wantClosed(holder)
			node.stop(syscall.SIGTERM)
			s.wantRefusal("a", bothPorts, c.demands)
			s.wantRefusal("a", bothPorts+"--insecure", c.demands)
			s.sh("rm -r data-a")
			s.wantRefusal("a", bothPorts, "fanfold secret create")
			s.run("a", c.command)
			s.wantClosed(c.owner)
		})
	}
	t.Run("insecure", func(t *testing.T) {
		s := newAccessSite(t)
		// As in the image, the advertised address does not show that the node is on the network.
		const image = "exec /fanfold server --id n1 --data /data --api :7400 --api-advertise 127.0.0.1:7400"
		ff := fmt.Sprintf("nsenter -t %d -n fanfold --address 127.0.0.1:7400", s.machine("a").holder)
		node := s.run("a", image+" --insecure")
		s.await(ff + " job list")
		s.sh(ff + " token create root --role admin >root.token")
		holder := "FANFOLD_TOKEN=$(cat root.token) " + ff
		s.sh(holder + " token revoke root || [ $? = 6 ]")
		s.wantClosed(holder)
		node.stop(syscall.SIGTERM)
		s.wantRefusal("a", image, "adopting-a-secret")
		s.sh("rm -r data-a") // nothing is left that could remember the tokens
		s.run("a", image+" --insecure")
		s.await("curl -fsS http://10.0.0.1:7400/metrics")
		s.sh(ff + " doctor | grep 'whoever can connect may do everything'")
	})
}

func TestAccess_ATrialBecomesACluster(t *testing.T) {
	s := newAccessSite(t)
	s.prelude = `ff() { fanfold --hosts a,b,c --secret-file etc/secret "$@"; }` + "\n"
	for _, host := range []string{"a", "b", "c"} {
		trial := s.run(host, s.unit("ID=n1 HOST=127.0.0.1"))
		s.await(fmt.Sprintf("nsenter -t %d -n fanfold --address 127.0.0.1:7400 submit --task %s --id %s",
			s.machine(host).holder, "from-"+host, job))
		trial.stop(syscall.SIGTERM)
	}
	nodes := map[string]*process{}
	for _, host := range []string{"a", "b", "c"} {
		nodes[host] = s.run(host, s.unit("HOSTS=a,b,c"))
	}
	s.await("for host in a b c; do grep 'is blocked' $host.log; done") // three trials never merge
	for _, host := range []string{"b", "c"} {
		nodes[host].stop(syscall.SIGTERM)
		s.sh("rm -r data-" + host)
	}
	s.run("b", s.unit("HOSTS=a,b,c"))
	s.run("c", s.unit("HOSTS=a,b,c"))
	s.awaitFollowers(2)
	s.sh("ff job show " + job + " | grep from-a")
	s.wantClosed("ff")
}
