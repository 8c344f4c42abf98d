package cluster

import (
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// allInterfaces is a listener on loopback that claims to be on the network.
type allInterfaces struct{ net.Listener }

func (allInterfaces) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified, Port: 1} }

func TestOpen_AnUnprotectedNodeStaysOffTheNetwork(t *testing.T) {
	listen := func(network, _ string) (net.Listener, error) {
		l, err := net.Listen(network, "127.0.0.1:0")
		return allInterfaces{l}, err
	}
	for port, expose := range map[string]func(*Config){
		"API":  func(c *Config) { c.APIListener, _ = listen("tcp", "") },
		"Raft": func(c *Config) { c.listenRaft = listen },
	} {
		c := Config{
			NodeID: "n1", DataDir: t.TempDir(), Logger: testLogger(), APIAddress: "127.0.0.1:0",
			RaftAddress: "127.0.0.1:0", APIAdvertise: "127.0.0.1:1", RaftAdvertise: "127.0.0.1:2",
		}
		expose(&c)
		if _, err := Open(c); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "fanfold secret create") {
			t.Errorf("with the %s port on the network, Open returns %v", port, err)
		}
		if files, _ := os.ReadDir(c.DataDir); len(files) > 1 {
			t.Errorf("the directory has %v, want only the lock", files)
		}
		c.Insecure = true
		expose(&c)
		n, err := Open(c)
		mustSucceed(t, err)
		mustSucceed(t, n.Close())
	}
}

func TestOpen_AMemberKeepsItsProtection(t *testing.T) {
	w := &accessWorld{world: &world{t: t}}
	w.issueCertificates()
	none := func(*Config) {}
	withTLS := func(c *Config) { c.Certificates = filepath.Join(w.certs, "n1") }
	anyClient := func(c *Config) { withTLS(c); c.AnyClient = true }
	secretFile := newSecret(t)
	withSecret := func(c *Config) { c.SecretFile = secretFile }
	dir := t.TempDir()
	for i, step := range []struct {
		flags    func(*Config)
		runs     bool // until it has a leader
		rejected string
	}{
		{flags: none, runs: true},
		{flags: withSecret}, // a mistake, which can be undone
		{flags: none},
		{flags: anyClient, rejected: "create tokens first"},
		{flags: withTLS, runs: true},
		{flags: none, rejected: "with --tls"},
		{flags: anyClient},
		{flags: withSecret, runs: true},
		{flags: withTLS, rejected: "with --secret-file"},
	} {
		c := Config{
			NodeID: "n1", DataDir: dir, Logger: testLogger(), APIAddress: "127.0.0.1:0", RaftAddress: "127.0.0.1:0",
			HeartbeatTimeout: 2 * adoptionCheckInterval,
		}
		step.flags(&c)
		n, err := Open(c)
		if step.rejected != "" {
			if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), step.rejected) {
				t.Fatalf("step %d: got %v, want %q", i, err, step.rejected)
			}
			continue
		}
		mustSucceed(t, err)
		if step.runs {
			go n.Run(t.Context()) // Close waits for it
			remembers := func() bool {
				id := n.currentIdentity()
				return id.Cluster != "" && id.Secret == c.hasSecret() && id.TLS == (c.Certificates != "")
			}
			for end := time.Now().Add(time.Minute); !remembers(); time.Sleep(5 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("step %d: the node has recorded %+v", i, n.currentIdentity())
				}
			}
		}
		mustSucceed(t, n.Close())
	}
}

func TestAccess_AnyClientAlwaysNeedsAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, true, "n1")
		w.start("n1", func(c *Config) { c.AnyClient = true })
		w.leader("n1")
		forwarded := http.Header{"X-Fanfold-Forwarded": {"1"}}
		w.want(denied, "n1", caller{name: "nobody", certificate: "."}, listTokens)
		w.want(denied, "n1", caller{name: "a false node", certificate: ".", header: forwarded}, listTokens)
		w.createToken("n1", "root", "admin", "") // with a certificate
		w.want(allowed, "n1", caller{token: "root", certificate: "."}, listTokens)
		w.want(denied, "n1", stranger, listTokens)
	})
}

func TestAccess_SimultaneousRevocationsLeaveAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, true, "n1", "n2", "n3")
		leader, _, _ := w.three()
		w.createToken(leader, "root", "admin", "")
		w.createToken(leader, "other", "admin", "")
		var calls sync.WaitGroup
		for _, name := range []string{"root", "other"} {
			revoke := route{path: rpcPath + "DeleteToken", body: `{"name":"` + name + `"}`}
			calls.Go(func() { w.call(leader, caller{token: name}, revoke) })
		}
		calls.Wait()
		if left := w.nodes[leader].Machine().Tokens().List(); len(left) != 1 {
			t.Errorf("%d tokens are left, want 1", len(left))
		}
	})
}
