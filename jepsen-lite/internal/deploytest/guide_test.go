//go:build full && linux

package deploytest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// newGuideSite starts the cluster of operations.md, and creates what its applications get.
func newGuideSite(t *testing.T) *site {
	s := newSite(t)
	s.sh(`mkdir etc certs; fanfold secret create etc/secret
		fanfold secret ca etc/secret | tee certs/ca.crt >etc/ca.crt`)
	server := strings.Fields(s.find(s.page("operations.md"), `fanfold (server --hosts .*)`))
	for _, host := range []string{"a", "b", "c"} {
		s.watchAccess(host)
	}
	for _, host := range []string{"a", "b", "c"} {
		node := container{host: host, mounts: []mount{{source: s.path("etc"), target: "/etc/fanfold"}}}
		s.start(host, s.command(node, append([]string{"/fanfold"}, server...)...))
	}
	s.sh("echo 10.0.0.254 proxy.example.org >>hosts")
	s.check(syscall.Mount(s.path("hosts"), "/etc/hosts", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { s.check(syscall.Unmount("/etc/hosts", syscall.MNT_DETACH)) })
	s.prelude = `ff() { fanfold --hosts a,b,c --secret-file etc/secret "$@"; }` + "\n"
	s.awaitFollowers(2)
	s.sh(`ff token create root --role admin
		ff token create app --role submit >app.token
		ff token create worker --role work >worker.token
		ff token create prometheus --role metrics >etc/prometheus.token`)
	return s
}

// configure writes a shipped configuration, with its files in the operator's directory.
func (s *site) configure(name, text string) {
	s.write(name, strings.ReplaceAll(text, "/etc/fanfold", s.path("etc")))
}

// route is an address of a proxy, and the directory with which a client verifies it.
type route struct{ address, certs string }

func TestGuide_HAProxy(t *testing.T) {
	s := newGuideSite(t)
	const statistics = "listen statistics\n mode http\n bind 127.0.0.1:7499\n stats uri /\n"
	s.configure("haproxy.cfg", s.page("deploy/haproxy.cfg")+statistics)
	// A server counts as healthy until its first check, which would hide a check that always fails.
	const checked = "curl -sS 'http://127.0.0.1:7499/;csv' >servers.log; ! grep INI, servers.log"
	s.checkProxy("haproxy -db -f haproxy.cfg", checked, route{address: "proxy.example.org:7490", certs: "certs"})
}

func TestGuide_Nginx(t *testing.T) {
	s := newGuideSite(t)
	s.sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=proxy \
			-addext subjectAltName=DNS:proxy.example.org -keyout etc/proxy.key -out etc/proxy.crt
		install -D etc/proxy.crt proxy-certs/ca.crt`)
	s.configure("nginx.conf", `user root; daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
		http { access_log off; client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3;
		uwsgi_temp_path t4; scgi_temp_path t5;`+"\n"+s.page("deploy/nginx.conf")+"}")
	s.checkProxy("nginx -p . -e stderr -c nginx.conf", "curl -sS http://127.0.0.1:7443/",
		route{address: "proxy.example.org:7480/fanfold", certs: "proxy-certs"},
		route{address: "proxy.example.org:7443", certs: "proxy-certs"})
}

// checkProxy runs jobs through a proxy, and then changes the secret as security.md describes.
// started is a script that succeeds once the proxy is at work.
func (s *site) checkProxy(command, started string, routes ...route) {
	proxy := s.serve("proxy", command)
	s.await(started)
	restart := func() {
		proxy.stop(syscall.SIGKILL)
		proxy = s.serve("proxy", command)
		s.await(started)
	}
	serves := func() {
		s.t.Helper()
		for _, r := range routes {
			s.sh(r.curl("/metrics") + ` --fail -H "Authorization: Bearer $(cat app.token)"`)
		}
	}
	serves()
	for i, r := range routes {
		s.sh(`[ "$(` + r.curl("/metrics") + ` -o body -w '%{http_code}')" = 401 ]`)
		// nginx itself answers 400. Any other response has come from a node.
		if code := status(unverified.Get("http://" + r.address + "/livez")); code != 0 && code != 400 {
			s.t.Errorf("%s answers plain HTTP with %d, want 400 or no response", r.address, code)
		}
		client := fmt.Sprintf("fanfold --address https://%s --tls %s", r.address, r.certs)
		task := fmt.Sprint("echo", i)
		worker := s.serve("worker", client+" --token $(cat worker.token) worker exec --task "+task+" -- cat")
		s.sh(client + " --token $(cat app.token) submit --task " + task + " -i 4711 --wait | grep 4711")
		worker.stop(syscall.SIGKILL)
	}

	s.sh(`fanfold secret create new.secret; mkdir new-certs; fanfold secret ca new.secret >new-certs/ca.crt
		cp new-certs/ca.crt etc/ca.crt`)
	restart()
	for _, r := range routes { // the nodes do not have that secret yet
		s.sh("! " + r.curl("/livez") + " --fail")
	}
	s.sh("(umask 077; cat new.secret etc/secret >both.secret); mv both.secret etc/secret")
	s.await("for host in a b c; do curl -sS --cacert new-certs/ca.crt https://$host:7400/livez; done")
	for _, certs := range []string{"certs", "new-certs"} {
		s.sh("cp " + certs + "/ca.crt etc/ca.crt")
		restart()
		serves()
	}
}

func (r route) curl(path string) string {
	return fmt.Sprintf("curl -sS --cacert %s/ca.crt https://%s%s", r.certs, r.address, path)
}

func TestGuide_Prometheus(t *testing.T) {
	s := newGuideSite(t)
	example := s.find(s.page("metrics.md"), `(?s)\n(    scrape_configs:.*?\n)\n`)
	s.configure("prometheus.yml", example+"    global: {scrape_interval: 1s}\n")
	s.serve("prometheus", "prometheus --config.file prometheus.yml --web.listen-address 127.0.0.1:9090")
	const query = "curl -sS http://127.0.0.1:9090/api/v1/query --data-urlencode "
	s.await(query + `'query=count(up) == 3' | grep '"value"'`)
	s.sh(`curl -sS http://127.0.0.1:9090/api/v1/targets | grep -oP '"lastError":"[^"]*"' >targets.log
		` + query + `'query=count(fanfold_node_info) == 3' | grep '"value"'`)
}

// The unit's command runs as the account that the guide creates. As under DynamicUser=, /backups is
// read-only unless the unit lists it.
func TestGuide_BackupUnit(t *testing.T) {
	s := newGuideSite(t)
	unit := s.page("deploy/fanfold-backup.service")
	s.sh("mkdir -p machine/etc machine/backups; cp /etc/login.defs machine/etc; touch machine/etc/{passwd,group}")
	s.sh("ff backup machine/backups/") // the guide's step 4 has left files that belong to root
	office := container{host: "office", mounts: []mount{
		{source: s.path("machine/etc"), target: "/etc"},
		{source: s.path("machine/backups"), target: "/backups"},
	}}
	office.env = []string{"PATH=/usr/sbin:/usr/bin"}
	if _, err := output(s.command(office, "sh", "-ec", s.block("deploy/README.md", "useradd"))); err != nil {
		t.Fatal(err)
	}
	_, err := fmt.Sscan(s.find(s.read("machine/etc/passwd"), `fanfold-backup:.*?:(\d+)`), &office.user)
	s.check(err)
	s.sh(fmt.Sprintf("install -D -m 400 -o %d etc/secret credentials/secret", office.user))
	// With the dash, the unit also starts on a machine that has no such directory.
	writable := strings.Contains(unit, "\nReadWritePaths=-/backups\n")
	office.mounts = []mount{
		{source: s.path("credentials"), target: "/credentials", readOnly: true},
		{source: s.path("machine/backups"), target: "/backups", readOnly: !writable},
	}
	office.env = strings.Fields(s.read("machine/etc/fanfold-backup.env"))
	office.env = append(office.env, "HOSTS=a,b,c", "CREDENTIALS_DIRECTORY=/credentials")
	script := s.find(unit, `(?s)\nExecStart=/bin/sh -c '(.*?)'\n`)
	script = strings.NewReplacer("\\\n", " ", "$$", "$", "/usr/local/bin", "").Replace(script)
	s.start("backup", s.command(office, "/bin/sh", "-c", script))
	s.sh("ff submit --task later") // or the backup would have nothing to write
	s.awaitBackup()
	s.sh("fanfold backup verify machine/backups/ --secret-file etc/secret")
}
