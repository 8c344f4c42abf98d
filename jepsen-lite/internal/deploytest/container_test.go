//go:build full && linux

package deploytest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// imageUser is the user of the Containerfile.
const imageUser = 10001

// machine is a network namespace on the site's bridge.
type machine struct {
	ip     string
	holder int // the ID of the process that keeps the namespace
}

// machine returns the machine of a host name, which containers can resolve. The first is 10.0.0.1.
func (s *site) machine(name string) *machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.machines[name]; m != nil {
		return m
	}
	number := len(s.machines) + 1
	m := &machine{ip: fmt.Sprint("10.0.0.", number)}
	m.holder = s.serve("network", "unshare --net sleep infinity").cmd.Process.Pid
	s.machines[name] = m
	// The hardware address follows the IP address, because the next test uses both again.
	_, err := s.try(fmt.Sprintf(`until [ "$(cat /proc/%[1]d/comm)" = sleep ]; do sleep 0.01; done
		ip link add name port%[2]d type veth peer name eth0 address 02:00:00:00:00:%02[2]x netns %[1]d
		ip link set port%[2]d master site up
		nsenter -t %[1]d -n sh -ec 'ip link set lo up; ip addr add %[3]s/24 dev eth0; ip link set eth0 up'
		echo %[3]s %[4]s >>hosts`, m.holder, number, m.ip, name))
	s.check(err)
	s.t.Cleanup(func() { s.check(exec.Command("ip", "link", "del", fmt.Sprint("port", number)).Run()) })
	return m
}

// container is what a container engine is told to run. Its image has /fanfold, /data and /tmp.
type container struct {
	host   string
	user   int
	env    []string
	mounts []mount
}

type mount struct {
	source, target string
	readOnly       bool
}

// volume returns a directory that belongs to the image's user, as a new volume does.
func (s *site) volume(name string) string {
	dir := s.path(name)
	s.check(os.MkdirAll(dir, 0o755))
	s.check(os.Chown(dir, imageUser, imageUser))
	return dir
}

// command runs a program in a new root directory, so that only what is in its mounts persists.
// /usr is there for a binary that was built with cgo, and for the commands of workers.
func (s *site) command(c container, args ...string) *exec.Cmd {
	script := fmt.Sprintf(`mkdir -p %s; cd %[1]s; mount -t tmpfs -o mode=755 none .; cd %[1]s
		hostname %s; ln -s usr/bin usr/lib usr/lib64 .; mkdir proc; mount -t proc none proc
		install -d -o %d data tmp
		bind() { if [ -d $1 ]; then mkdir -p .$2; else install -D /dev/null .$2; fi; mount --bind -o $3 $1 .$2; }
		bind /usr /usr ro; bind %s /fanfold ro; bind %s /etc/hosts ro`,
		s.path("root"), strings.Split(c.host, ".")[0], imageUser, *fanfold, s.path("hosts"))
	for _, m := range c.mounts {
		mode := "rw"
		if m.readOnly {
			mode = "ro"
		}
		script += fmt.Sprintf("\nbind %s %s %s", m.source, m.target, mode)
	}
	script += fmt.Sprintf("\nexec chroot --userspec %d:%[1]d . env -i \"$@\"", c.user)
	cmd := exec.Command("nsenter", "-t", fmt.Sprint(s.machine(c.host).holder), "-n",
		"unshare", "--mount", "--uts", "sh", "-ec", script, "sh")
	cmd.Args = append(cmd.Args, "HOME=/") // as an engine sets it for a user without an account
	cmd.Args = append(cmd.Args, "AWS_EC2_METADATA_DISABLED=true")
	cmd.Args = append(cmd.Args, c.env...)
	cmd.Args = append(cmd.Args, args...)
	return cmd
}

// unverified is a client that accepts any certificate, as the probes of a kubelet do.
var unverified = &http.Client{
	Timeout:   2 * time.Second,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
}

// status returns the status code of a response, or 0 if there is none.
func status(res *http.Response, err error) int {
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body) // so that the connection is used again
	return res.StatusCode
}

// repeat calls a function at an interval until the test ends.
func (s *site) repeat(interval time.Duration, f func()) {
	var loop sync.WaitGroup
	ctx := s.t.Context()
	loop.Go(func() {
		for ctx.Err() == nil {
			f()
			time.Sleep(interval)
		}
	})
	s.t.Cleanup(loop.Wait)
}

// watchAccess submits jobs to a node without a token, from before its first start until the test ends.
func (s *site) watchAccess(host string) {
	address := s.machine(host).ip + ":7400"
	rejected := 0
	s.t.Cleanup(func() {
		s.t.Logf("%s has rejected %d calls without a token", host, rejected)
		if rejected == 0 {
			s.t.Errorf("no call without a token has reached %s", host)
		}
	})
	s.repeat(200*time.Millisecond, func() {
		for _, url := range []string{"https://" + address + "/v1/jobs", "http://" + address + "/v1/jobs"} {
			code := status(unverified.Post(url, "application/json", strings.NewReader(`{"task": "anonymous"}`)))
			if code/100 == 2 {
				s.t.Errorf("%s has admitted a caller without a token", url)
			}
			if code == http.StatusUnauthorized {
				rejected++
			}
		}
	})
}

// forward passes connections on, as a published port or a Service does.
func (s *site) forward(address string, target func() string) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		s.t.Error(err)
		return
	}
	s.t.Cleanup(func() { s.check(listener.Close()) })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			go splice(in, target())
		}
	}()
}

func splice(in net.Conn, target string) {
	defer in.Close()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(out, in) // either side may close at any time
		_ = out.Close()
	}()
	_, _ = io.Copy(in, out)
}
