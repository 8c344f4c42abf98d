//go:build full && unix

package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// nginxConfig is a stock proxy, which adds no header that would reveal it.
const nginxConfig = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
	access_log off;
	client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
	server { listen %s; location / { proxy_pass http://%s; } }
}`

// A worker connects through the proxy that a node advertises, and keeps its task while it restarts.
func advertisedProxy(w *world) {
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		w.Skip(err)
	}
	addresses, err := child.Ports(1)
	w.must(err)
	address := addresses[0]
	cluster := newNodes(w.T, 1, "--api-advertise", address, "--proxy-grace", "50s")
	config := fmt.Appendf(nil, nginxConfig, address, cluster.layout[0].API)
	w.must(os.WriteFile(filepath.Join(w.dir, "nginx.conf"), config, 0o600))
	startProxy := func() *process {
		cmd := exec.Command(nginx, "-p", w.dir, "-e", "stderr", "-c", "nginx.conf")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return w.start("proxy", cmd, false)
	}
	proxy := startProxy()
	w.use(cluster.start())
	w.env["FANFOLD_ADDR"] = "http://" + address
	w.startWorker()
	j := w.started("hold")

	proxy.terminate()
	proxy.wantExit(0)
	time.Sleep(3 * time.Second) // the outage exceeds the grace of a direct connection
	startProxy()
	j.finish()
	j.wantOneRun()
}
