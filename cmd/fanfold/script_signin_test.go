package main

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// provider EMAIL: serves an OpenID Connect provider at the address $ISSUER. It signs everyone
// in as that user.
func scriptProvider(ts *testscript.TestScript, _ bool, args []string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	ts.Check(err)
	keys := &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.RS256}},
	}
	mux := http.NewServeMux()
	mux.Handle("/", keys)
	mux.HandleFunc("/auth", func(w http.ResponseWriter, r *http.Request) {
		reply := url.Values{"code": {r.FormValue("nonce")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+reply.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		claims := fmt.Sprintf(
			`{"iss":"http://%s","aud":"fanfold","sub":"1","exp":%d,"nonce":%q,"email":%q,"email_verified":true}`,
			r.Host, time.Now().Add(time.Hour).Unix(), r.FormValue("code"), args[0])
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"x","token_type":"Bearer","id_token":%q}`,
			oidctest.SignIDToken(key, "k", oidc.RS256, claims))
	})
	server := httptest.NewServer(mux)
	ts.Defer(server.Close)
	keys.SetIssuer(server.URL)
	ts.Setenv("ISSUER", server.Listener.Addr().String())
}

// nginx ADDRESS: runs docs/deploy/nginx.conf at an address, in front of the three nodes of the command
// servers. It needs ca.crt. The browser accepts its certificate, and the command open then uses it.
func scriptNginx(ts *testscript.TestScript, _ bool, args []string) {
	sample := httptest.NewTLSServer(nil) // for its certificate
	sample.Close()
	key, err := x509.MarshalPKCS8PrivateKey(sample.TLS.Certificates[0].PrivateKey)
	ts.Check(err)
	for name, block := range map[string]*pem.Block{
		"proxy.crt": {Type: "CERTIFICATE", Bytes: sample.Certificate().Raw},
		"proxy.key": {Type: "PRIVATE KEY", Bytes: key},
	} {
		ts.Check(os.WriteFile(ts.MkAbs(name), pem.EncodeToMemory(block), 0o600))
	}
	documented, err := os.ReadFile("../../docs/deploy/nginx.conf")
	ts.Check(err)
	spare, err := child.Ports(1)
	ts.Check(err)
	nodes := strings.Split(ts.Getenv("FANFOLD_ALL"), ",")
	config := `daemon off; master_process off; pid nginx.pid; events {} http { access_log off;
client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
` + strings.NewReplacer("10.0.0.1:7400", nodes[0], "10.0.0.2:7400", nodes[1], "10.0.0.3:7400", nodes[2],
		"7480", args[0], "7443", spare[0], "/etc/fanfold", ts.MkAbs(".")).Replace(string(documented)) + "}"
	ts.Check(os.WriteFile(ts.MkAbs("nginx.conf"), []byte(config), 0o600))
	cmd := exec.Command("nginx", "-p", ts.MkAbs("."), "-e", "nginx.log", "-c", "nginx.conf")
	ts.Check(cmd.Start())
	ts.Defer(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	ts.Setenv("DASHBOARD", "https://"+args[0]+"/fanfold/ui/")
	b := ts.Value("browser").(*browser)
	ts.Check(b.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, new(any)))
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("tcp", args[0]); err == nil {
			ts.Check(conn.Close())
			return
		}
	}
	ts.Fatalf("nginx does not listen:\n%s", ts.ReadFile("nginx.log"))
}

// alerted PAGE: follows a link from another site to a page of the dashboard.
func scriptAlerted(ts *testscript.TestScript, _ bool, args []string) {
	b := ts.Value("browser").(*browser)
	address := dashboardURL(ts) + args[0]
	alert := "data:text/html," + url.PathEscape(`<a id="alert" href="`+address+`">alert</a>`)
	ts.Check(b.call("Page.navigate", map[string]any{"url": alert}, new(any)))
	b.until(ts, "the link does not open", `document.getElementById("alert")?.click(), location.href`,
		func(got string) bool { return got == address })
}

// asserts SCRIPT: waits until an expression is true in the page.
func scriptAsserts(ts *testscript.TestScript, _ bool, args []string) {
	b := ts.Value("browser").(*browser)
	b.until(ts, "this does not become true: "+args[0], args[0], func(got string) bool { return got == "true" })
}

// window WIDTH: resizes the browser's window.
func scriptWindow(ts *testscript.TestScript, _ bool, args []string) {
	ts.Value("browser").(*browser).resize(ts, mustInt(ts, args[0]))
}
