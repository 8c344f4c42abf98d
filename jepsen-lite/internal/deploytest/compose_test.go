//go:build full && linux

package deploytest

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// service is a service as `docker compose config` prints it.
type service struct {
	Command     []string
	Restart     string
	Environment map[string]string
	Secrets     []struct{ Source, Target string }
	Volumes     []struct{ Type, Source, Target string }
	Ports       []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
}

type project struct {
	Services map[string]service
	Secrets  map[string]struct{ File string }
}

// engine stands in for the commands of `docker compose` that the guide uses. Compose itself reads the file.
type engine struct {
	*site
	mu        sync.Mutex
	project   project
	running   map[string]*process
	started   map[string]service // the settings with which each runs
	published map[string]bool
}

func (e *engine) docker(args []string) (string, error) {
	text, err := e.try("docker-compose -f " + args[2] + " config --format json")
	if err != nil {
		return "", err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.project = project{}
	if err := json.Unmarshal([]byte(text), &e.project); err != nil {
		return "", err
	}
	command := strings.Join(args[3:5], " ")
	rest := args[5:]
	if command == "run --rm" { // -v SOURCE:TARGET SERVICE ARGUMENTS...
		source, target, _ := strings.Cut(rest[1], ":")
		c := e.container(rest[2])
		c.mounts = append(c.mounts, mount{source: source, target: target})
		return output(e.command(c, append([]string{"/fanfold"}, rest[3:]...)...))
	}
	for name := range e.project.Services {
		switch {
		case len(rest) > 0 && !slices.Contains(rest, name):
		case command == "up -d":
			e.up(name)
		case command == "down --volumes":
			e.down(name)
			e.check(os.RemoveAll(e.path("volumes/" + name)))
		default:
			return "", fmt.Errorf("the test does not implement %q", args)
		}
	}
	return "", nil
}

func (e *engine) container(name string) container {
	c := container{host: name, user: imageUser}
	s := e.project.Services[name]
	for variable, value := range s.Environment {
		c.env = append(c.env, variable+"="+value)
	}
	for _, secret := range s.Secrets { // a bind mount, with the owner and mode of the host's file
		file := e.project.Secrets[secret.Source].File
		c.mounts = append(c.mounts, mount{source: file, target: secret.Target, readOnly: true})
	}
	for _, v := range s.Volumes {
		source := v.Source
		if v.Type == "volume" {
			source = e.volume("volumes/" + v.Source)
		}
		c.mounts = append(c.mounts, mount{source: source, target: v.Target})
	}
	return c
}

// up creates a service's container, or replaces it if its settings have changed.
func (e *engine) up(name string) {
	s := e.project.Services[name]
	if reflect.DeepEqual(e.started[name], s) {
		return
	}
	e.down(name)
	e.started[name] = s
	e.running[name] = e.start(name, e.command(e.container(name), append([]string{"/fanfold"}, s.Command...)...))
	for _, port := range s.Ports {
		if address := port.HostIP + ":" + port.Published; !e.published[address] {
			e.published[address] = true
			e.forward(address, func() string { return fmt.Sprint(e.machine(name).ip, ":", port.Target) })
		}
	}
}

// restartExited applies the restart policy.
func (e *engine) restartExited() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, s := range e.started {
		if s.Restart == "unless-stopped" && !e.running[name].running() {
			e.down(name)
			e.up(name)
		}
	}
}

func (e *engine) down(name string) {
	if p := e.running[name]; p != nil {
		p.stop(syscall.SIGTERM)
	}
	delete(e.started, name)
}

func TestCompose_StartsScalesAndRestores(t *testing.T) {
	const file = "docs/deploy/compose-secure.yaml"
	s := newSite(t)
	e := &engine{site: s, running: map[string]*process{}, started: map[string]service{}, published: map[string]bool{}}
	s.provide("docker", e.docker)
	s.repeat(time.Second, e.restartExited)
	for _, host := range []string{"n1", "n2", "n3", "n4"} {
		s.watchAccess(host)
	}
	s.follow("dc()")
	s.awaitFollowers(2)
	s.sh(`ff token create root --role admin
		ff token create app --role submit >app.token
		ff token create worker --role work >worker.token
		mkdir certs; fanfold secret ca /srv/fanfold-secure/secret >certs/ca.crt`)
	client := "fanfold --tls certs " + s.find(s.prelude, `(--address \S+)`)
	s.serve("worker", client+" --token $(cat worker.token) worker exec --task echo -- cat")
	runJob := client + " --token $(cat app.token) submit --task echo -i 4711 --wait | grep 4711"
	s.sh(runJob + "; ff submit --task later --id " + job)

	t.Log("scaling, which replaces every container and keeps its volume")
	three := s.read(file)
	n3 := s.find(three, `(  n3: .*\n)`)
	n4 := strings.NewReplacer("n3", "n4", "7520", "7530").Replace(n3)
	s.edit(file, n3, n3+n4, "n3: {}", "n3: {}, n4: {}", "HOSTS: n1,n2,n3", "HOSTS: n1,n2,n3,n4")
	for _, name := range []string{"n4", "n1", "n2", "n3"} {
		s.sh("dc up -d " + name)
		s.awaitFollowers(3)
	}
	s.sh("ff cluster remove n4; dc down --volumes n4")
	s.write(file, three)
	s.sh("dc up -d") // all nodes at once, so only their volumes have the job
	s.awaitFollowers(2)
	s.sh("ff job show " + job)

	t.Log("restoring")
	s.awaitBackup()
	s.follow("dc down --volumes")
	s.awaitFollowers(2)
	s.sh("ff job show " + job + "; " + runJob)
	s.awaitBackup()
}
