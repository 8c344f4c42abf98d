//go:build full && unix

package conformance

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"

	"github.com/fanfold/fanfold/sdk"
)

// trust gives the driver a client's certificate directory, or only its CA.
func (w *world) trust(certificates, address string) {
	if w.driver.has(mutualTLS) {
		w.env["FANFOLD_TLS"], w.env["FANFOLD_ADDR"] = certificates, address
		return
	}
	ca := filepath.Join(certificates, "ca.crt")
	w.env["NODE_EXTRA_CA_CERTS"], w.env["SSL_CERT_FILE"], w.env["FANFOLD_ADDR"] = ca, ca, "https://"+address
}

// startSecureNode moves the scenario to a node that requires TLS and tokens.
func (w *world) startSecureNode() {
	node, app := issueCertificates(w.T)
	cluster := newNodes(w.T, 1, "--tls", node)
	if !w.driver.has(mutualTLS) {
		cluster.flags = append(cluster.flags, "--any-client")
	}
	cluster.access.Certificates = app
	w.requireTokens(cluster.start())
	w.trust(app, cluster.addresses())
}

// requireTokens creates the first token of a cluster, and moves the scenario there.
func (w *world) requireTokens(cluster *nodes) {
	w.use(cluster)
	admin, err := w.api.CreateToken(w.limited(), sdk.Token{Name: "admin", Role: sdk.RoleAdmin})
	w.must(err)
	cluster.access.Token = admin
	w.use(cluster)
}

func (w *world) scopedToken(role sdk.Role) string {
	secret, err := w.api.CreateToken(w.limited(),
		sdk.Token{Name: string(role), Role: role, Namespaces: []string{w.namespace}, Queues: []string{"default"}})
	w.must(err)
	return secret
}

// Nothing needs more than the roles work and submit, scoped to one namespace and queue.
func tokens(w *world) {
	w.startSecureNode()
	work, submit := w.scopedToken(sdk.RoleWork), w.scopedToken(sdk.RoleSubmit)

	// A rejected worker exits, so that its supervisor shows the mistake.
	w.env["FANFOLD_TOKEN"] = submit
	w.start("worker", w.command("worker"), true).wantExit(1)

	// One token is enough for tasks that make no calls of their own.
	w.env["FANFOLD_TOKEN"] = work
	worker := w.startWorker()
	w.wantResult(w.submit("echo", chunkedText), chunkedText)
	worker.terminate()
	worker.wantExit(0)
	if w.driver.has(client) {
		w.startClient().wantError(request{Op: "submit", Task: w.prefix + ".echo", Input: json.RawMessage("1")}, "FORBIDDEN")
	}

	w.env["FANFOLD_TOKEN"], w.env["FANFOLD_WORKER_TOKEN"] = submit, work
	w.startWorker()
	w.wantResult(w.submit("echo", chunkedText), chunkedText)
	if w.driver.example == nil {
		w.wantResult(w.act(action{Do: "submit", Text: "from a task"}).id, `"from a task"`)
	}
	if !w.driver.has(client) {
		return
	}
	c := w.startClient()
	c.wantResult(c.submit("echo", chunkedText), chunkedText)
	if w.driver.has(errorCallbacks) {
		failing := &actJob{w: w, name: "guarded"}
		c.call(request{Op: "guard", Input: json.RawMessage(marshal(action{ID: failing.name, Do: "permanent", Text: "no ink"}))})
		failing.awaitEvents("start", "callback no ink")
	}
}

// A worker sends nothing to a server whose certificate comes from another CA.
func untrustedNode(w *world) {
	other, _ := issueCertificates(w.T)
	certificate, err := tls.LoadX509KeyPair(filepath.Join(other, "tls.crt"), filepath.Join(other, "tls.key"))
	w.must(err)
	var requests, closed atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	server.TLS, server.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{certificate}}, true
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed.Add(1)
		}
	}
	server.StartTLS()
	w.Cleanup(server.Close)

	_, app := issueCertificates(w.T)
	w.trust(app, server.Listener.Addr().String())
	w.start("worker", w.command("worker"), true)
	w.eventually("the worker has tried to connect", func() bool { return requests.Load()+closed.Load() > 0 })
	if requests.Load() > 0 {
		w.Error("the worker has sent a request")
	}
}
