//go:build full && linux

package deploytest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// object has the fields of pods, Services, Secrets and claims that the kubelet uses.
type object struct {
	Metadata struct {
		Name, UID string
		Labels    map[string]string
	}
	Data map[string][]byte
	Spec struct {
		Hostname, Subdomain, RestartPolicy, ClusterIP string

		Selector        map[string]string
		SecurityContext struct{ RunAsUser, FSGroup int }
		Containers      []podContainer
		Volumes         []podVolume
	}
}

type podContainer struct {
	Command, Args []string
	EnvFrom       []struct{ SecretRef struct{ Name string } }
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct {
				Name, Key string
				Optional  bool
			}
		}
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type podVolume struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	Secret                struct {
		SecretName  string
		DefaultMode os.FileMode
		Items       []struct{ Key, Path string }
	}
}

// kubelet runs the pods of a real API server, and reports their status to its controllers. It also
// stands in for the cluster's DNS and for kube-proxy.
type kubelet struct {
	*site
	api      func(method, path, body string) ([]byte, error)
	services map[string]bool // those that have an address

	podsMu sync.Mutex
	pods   map[string]*pod // by name
}

type pod struct {
	object
	container container
	process   *process
	started   time.Time
	ready     bool
	reported  string
}

// list returns the objects of a kind by name, or nil if the API server has not answered.
func (k *kubelet) list(kind string) map[string]object {
	var list struct{ Items []object }
	body, err := k.api(http.MethodGet, kind, "")
	if err != nil {
		return nil
	}
	k.check(json.Unmarshal(body, &list))
	objects := map[string]object{}
	for _, o := range list.Items {
		objects[o.Metadata.Name] = o
	}
	return objects
}

func (k *kubelet) sync() {
	wanted := k.list("pods")
	if wanted == nil {
		return
	}
	services := k.list("services")
	for name, service := range services {
		if service.Spec.ClusterIP != "None" && !k.services[name] {
			k.services[name] = true
			k.expose(service)
		}
	}
	k.podsMu.Lock()
	defer k.podsMu.Unlock()
	for name, p := range k.pods {
		if wanted[name].Metadata.UID != p.Metadata.UID {
			p.process.stop(syscall.SIGTERM)
			delete(k.pods, name)
		}
	}
	for name, o := range wanted {
		p := cmp.Or(k.pods[name], &pod{object: o})
		if p.needsStart() {
			k.run(p, services)
		}
		if p.process != nil {
			k.pods[name] = p
			k.report(p)
		}
	}
}

func (p *pod) needsStart() bool {
	if p.process == nil {
		return true
	}
	const backoff = 3 * time.Second
	return !p.process.running() && p.Spec.RestartPolicy == "Always" && time.Since(p.started) > backoff
}

// run starts a pod's container, unless a Secret or a claim that it needs is missing.
func (k *kubelet) run(p *pod, services map[string]object) {
	c := container{host: p.Metadata.Name, user: cmp.Or(p.Spec.SecurityContext.RunAsUser, imageUser)}
	if headless := services[p.Spec.Subdomain]; headless.Spec.ClusterIP == "None" && selects(headless, p) {
		c.host = p.Spec.Hostname + "." + p.Spec.Subdomain
	}
	secrets := k.list("secrets")
	env, err := p.environment(secrets)
	if err == nil {
		c.mounts, err = k.mounts(p, secrets)
	}
	if err != nil {
		k.write(p.Metadata.Name+".pending.log", err.Error())
		return
	}
	spec := p.Spec.Containers[0]
	args := slices.Concat(spec.Command, spec.Args)
	if spec.Command == nil {
		args = slices.Insert(args, 0, "/fanfold")
	}
	for name, value := range env {
		c.env = append(c.env, name+"="+value)
	}
	for i, arg := range args {
		args[i] = expand(arg, env)
	}
	p.container = c
	p.process = k.start(p.Metadata.Name, k.command(c, args...))
	p.started = time.Now()
}

func expand(text string, env map[string]string) string {
	for name, value := range env {
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

func (p *pod) environment(secrets map[string]object) (map[string]string, error) {
	env := map[string]string{}
	for _, from := range p.Spec.Containers[0].EnvFrom {
		secret, found := secrets[from.SecretRef.Name]
		if !found {
			return nil, fmt.Errorf("no Secret %s", from.SecretRef.Name)
		}
		for name, value := range secret.Data {
			env[name] = string(value)
		}
	}
	for _, v := range p.Spec.Containers[0].Env {
		ref := v.ValueFrom.SecretKeyRef
		value, found := secrets[ref.Name].Data[ref.Key]
		switch {
		case v.ValueFrom.FieldRef.FieldPath == "metadata.name":
			env[v.Name] = p.Metadata.Name
		case ref.Name == "":
			env[v.Name] = expand(v.Value, env)
		case found:
			env[v.Name] = string(value)
		case !ref.Optional:
			return nil, fmt.Errorf("no key %s in the Secret %s", ref.Key, ref.Name)
		}
	}
	return env, nil
}

func (k *kubelet) mounts(p *pod, secrets map[string]object) (mounts []mount, err error) {
	claims := k.list("persistentvolumeclaims")
	sources := map[string]string{}
	for _, v := range p.Spec.Volumes {
		claim, isClaim := claims[v.PersistentVolumeClaim.ClaimName]
		secret, isSecret := secrets[v.Secret.SecretName]
		switch {
		case isClaim:
			sources[v.Name] = k.volume("volumes/" + claim.Metadata.UID)
		case isSecret:
			sources[v.Name] = k.project(p, v, secret)
		case !strings.HasPrefix(v.Name, "kube-api-access-"):
			return nil, fmt.Errorf("the volume %s has no source", v.Name)
		}
	}
	for _, m := range p.Spec.Containers[0].VolumeMounts {
		if source := sources[m.Name]; source != "" {
			mounts = append(mounts, mount{source: source, target: m.MountPath, readOnly: m.ReadOnly})
		}
	}
	return mounts, nil
}

// project writes the files of a Secret's volume, which belong to root and to the pod's fsGroup.
func (k *kubelet) project(p *pod, v podVolume, secret object) string {
	dir := "volumes/" + p.Metadata.UID + "-" + v.Name + "/"
	files := secret.Data
	if v.Secret.Items != nil {
		files = map[string][]byte{}
		for _, item := range v.Secret.Items {
			files[item.Path] = secret.Data[item.Key]
		}
	}
	for name, content := range files {
		k.write(dir+name, string(content))
		k.check(os.Chown(k.path(dir+name), 0, p.Spec.SecurityContext.FSGroup))
		k.check(os.Chmod(k.path(dir+name), v.Secret.DefaultMode))
	}
	return k.path(dir)
}

// report gives the API server a pod's status. A pod is ready only if all its probes pass.
func (k *kubelet) report(p *pod) {
	phase := "Running"
	if !p.process.running() && p.Spec.RestartPolicy == "Never" {
		phase = "Failed"
		if p.process.cmd.ProcessState.Success() {
			phase = "Succeeded"
		}
	}
	p.ready = p.process.running() && k.passesProbes(p)
	ready := "False"
	if p.ready {
		ready = "True"
	}
	patch := fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q,
		"conditions": [{"type": "Ready", "status": %q}]}}`, p.Metadata.UID, phase, ready)
	if patch == p.reported {
		return
	}
	// The pod may have been deleted. After any other error, the next round reports again.
	if _, err := k.api(http.MethodPatch, "pods/"+p.Metadata.Name+"/status", patch); err == nil {
		p.reported = patch
	}
}

func (k *kubelet) passesProbes(p *pod) bool {
	c := p.Spec.Containers[0]
	for _, each := range []*probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if each == nil {
			continue
		}
		get := each.HTTPGet
		if status(unverified.Get(strings.ToLower(get.Scheme)+"://"+k.address(p, get.Port)+get.Path)) != http.StatusOK {
			return false
		}
	}
	return true
}

// address returns the address of a pod's named port.
func (k *kubelet) address(p *pod, port string) string {
	for _, each := range p.Spec.Containers[0].Ports {
		if each.Name == port {
			return fmt.Sprint(k.machine(p.container.host).ip, ":", each.ContainerPort)
		}
	}
	return ""
}

func selects(service object, p *pod) bool {
	for name, value := range service.Spec.Selector {
		if p.Metadata.Labels[name] != value {
			return false
		}
	}
	return true
}

// expose makes a Service's name lead to any of its ready pods.
func (k *kubelet) expose(service object) {
	ip := fmt.Sprint("10.0.0.", 200+len(k.services))
	_, err := k.try(fmt.Sprintf("ip addr replace %s/24 dev site; echo %[1]s %s >>hosts", ip, service.Metadata.Name))
	k.check(err)
	k.forward(ip+":7400", func() string {
		k.podsMu.Lock()
		defer k.podsMu.Unlock()
		for _, p := range k.pods {
			if p.ready && selects(service, p) {
				return k.address(p, "api")
			}
		}
		return ""
	})
}

// exec implements `kubectl exec POD -- COMMAND`.
func (k *kubelet) exec(args []string) (string, error) {
	k.podsMu.Lock()
	p := k.pods[args[0]]
	if p == nil || !p.process.running() {
		k.podsMu.Unlock()
		return "", fmt.Errorf("the pod %s does not run", args[0])
	}
	cmd := k.command(p.container, args[2:]...)
	k.podsMu.Unlock()
	return output(cmd)
}
