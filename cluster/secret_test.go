package cluster

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"github.com/fanfold/fanfold/cluster/secret"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// secretWorld is a world whose nodes share a secret file. Its connections have buffers, without
// which a TLS alert would block.
type secretWorld struct {
	*world
	network *pipenet.Network
	file    string
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSecret(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "secret")
	_, err := secret.Create(path)
	mustSucceed(t, err)
	return path
}

func newSecretWorld(t *testing.T, first string, founders ...string) *secretWorld {
	w := &secretWorld{world: newWorld(t, founders...), network: pipenet.New()}
	w.file = filepath.Join(t.TempDir(), "secret")
	w.install(first)
	return w
}

// install replaces the nodes' file by the given secrets, and lets the nodes read it.
func (w *secretWorld) install(paths ...string) {
	var all []byte
	for _, path := range paths {
		content, err := os.ReadFile(path)
		mustSucceed(w.t, err)
		all = append(all, content...)
	}
	mustSucceed(w.t, os.WriteFile(w.file+".new", all, 0o600))
	mustSucceed(w.t, os.Rename(w.file+".new", w.file))
	time.Sleep(2 * secret.ReloadInterval)
}

func (w *secretWorld) dial(ctx context.Context, address string) (net.Conn, error) {
	return w.network.Dialer("client")(ctx, "", address)
}

func (w *secretWorld) start(id string, change ...func(*Config)) *testNode {
	listener, err := w.network.Listen(id + ":2")
	mustSucceed(w.t, err)
	own := func(c *Config) {
		c.CheckInvariants = false
		c.SecretFile = w.file
		c.APIListener = listener
		c.DialAPI = w.dial
	}
	return w.world.start(id, append([]func(*Config){own}, change...)...)
}

// trusting returns the TLS settings of an application that has the ca.crt of a secret.
func trusting(t *testing.T, path string) *tls.Config {
	file, err := secret.Read(path)
	mustSucceed(t, err)
	text, err := file.CA()
	mustSucceed(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(text)
	return config
}

// client returns a client with connections of its own. token may be "".
func (w *secretWorld) client(node, protocol, token string, config *tls.Config) apiv1connect.FanfoldClient {
	return apiv1connect.NewFanfoldClient(w.httpClient(node, protocol, token, config), "https://"+node+":2")
}

func (w *secretWorld) httpClient(node, protocol, token string, config *tls.Config) *http.Client {
	transport := &http.Transport{TLSClientConfig: config, Protocols: new(http.Protocols)}
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return w.dial(ctx, node+":2") }
	transport.Protocols.SetHTTP1(protocol == certs.HTTP1)
	transport.Protocols.SetHTTP2(protocol == certs.HTTP2)
	w.t.Cleanup(transport.CloseIdleConnections)
	bearer := &wire.Bearer{Token: func() string { return token }, By: transport}
	return &http.Client{Transport: bearer}
}

const testToken = "root"

// startAlone starts n1 as a cluster of its own, with testToken.
func (w *secretWorld) startAlone(change ...func(*Config)) {
	w.start("n1", change...)
	w.leader("n1")
	operator, err := secret.OpenOperator(w.file)
	mustSucceed(w.t, err)
	config := trusting(w.t, w.file)
	config.Certificates = []tls.Certificate{*operator.Current().Cert}
	sum := sha256.Sum256([]byte(testToken))
	request := &apiv1.CreateTokenRequest{Name: "root", Role: "admin", Sha256: sum[:]}
	_, err = w.client("n1", certs.HTTP2, "", config).CreateToken(w.ctx, request)
	mustSucceed(w.t, err)
}

func (w *secretWorld) status(c apiv1connect.FanfoldClient) (*apiv1.ClusterStatusResponse, error) {
	return c.ClusterStatus(w.ctx, &apiv1.ClusterStatusRequest{})
}

func TestSecret_DroppingOneFailsOnlyClientsWithItsCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := newSecret(t), newSecret(t)
		w := newSecretWorld(t, old)
		w.startAlone()
		w.install(next, old)
		type application struct {
			name      string
			client    apiv1connect.FanfoldClient
			busy      bool
			wantWorks bool
		}
		var all []application
		for _, protocol := range []string{certs.HTTP1, certs.HTTP2} {
			for _, busy := range []bool{false, true} {
				for _, ca := range []string{old, next} {
					client := w.client("n1", protocol, testToken, trusting(t, ca))
					_, err := w.status(client)
					mustSucceed(t, err)
					all = append(all, application{name: protocol, client: client, busy: busy, wantWorks: ca == next})
				}
			}
		}
		mustSucceed(t, os.Rename(next, w.file))
		for range 20 {
			time.Sleep(270 * time.Millisecond)
			for _, a := range all {
				if !a.busy {
					continue
				}
				if _, err := w.status(a.client); err != nil && a.wantWorks {
					t.Errorf("%s with the new CA: %v", a.name, err)
				}
			}
		}
		for _, a := range all {
			if !a.busy { // this response tells it to hang up
				_, err := w.status(a.client)
				mustSucceed(t, err)
				synctest.Wait()
			}
			if _, err := w.status(a.client); (err == nil) != a.wantWorks {
				t.Errorf("%s, busy %t: got error %v, want success %t", a.name, a.busy, err, a.wantWorks)
			}
		}
	})
}

func TestSecret_DroppingOneEndsStreamsButNoSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := newSecret(t), newSecret(t)
		w := newSecretWorld(t, old)
		w.startAlone()
		w.install(next, old)
		client := w.client("n1", certs.HTTP2, testToken, trusting(t, next))
		greet := func(session uint64) (welcome *apiv1.Welcome, ended chan error) {
			stream, err := client.Work(w.ctx)
			mustSucceed(t, err)
			queues := []*apiv1.QueueSlots{{Queue: "q", Slots: 1}}
			hello := &apiv1.Hello{Session: session, Worker: "w", Queues: queues, TtlMs: 60_000}
			hello.Kinds = []*apiv1.TaskKind{{Name: "t"}}
			mustSucceed(t, stream.Send(&apiv1.WorkRequest{Hello: hello}))
			first, err := stream.Receive()
			mustSucceed(t, err)
			ended = make(chan error, 1)
			go func() {
				_, err := stream.Receive()
				_ = stream.CloseRequest()
				_ = stream.CloseResponse()
				ended <- err
			}()
			return first.GetWelcome(), ended
		}
		welcome, ended := greet(0)
		w.install(newSecret(t), next, old)
		w.install(next, old)
		if len(ended) > 0 {
			t.Fatalf("the stream ended, although the node has all secrets that it had then: %v", <-ended)
		}
		w.install(next)
		if len(ended) == 0 {
			t.Fatal("the stream has outlived the secret")
		}
		if err := <-ended; wire.ErrorInfo(err).GetCode() != "NO_LEADER" {
			t.Errorf("got %v, want NO_LEADER, which every SDK retries", err)
		}
		_, err := w.status(client) // this response tells it to hang up
		mustSucceed(t, err)
		time.Sleep(20 * time.Second) // longer than any grace period
		if again, _ := greet(welcome.GetSession()); !again.GetResumed() {
			t.Error("the session was closed before its lease had expired")
		}
	})
}

func TestSecret_DroppingOneCutsNoForwardedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := newSecret(t), newSecret(t)
		w := newSecretWorld(t, old)
		w.startAlone()
		w.start("n2", func(c *Config) { c.Join = []string{"n1:2"} })
		w.until("n2 is a voter", func() bool { return w.voters("n1") == 2 })
		w.install(next, old)
		follower := w.httpClient("n2", certs.HTTP2, testToken, trusting(t, next))
		var job struct{ ID string }
		for range 5 {
			time.Sleep(time.Second)
			res, err := follower.Post("https://n2:2/v1/jobs", "application/json", strings.NewReader(`{"task":"t"}`))
			mustSucceed(t, err)
			mustSucceed(t, json.NewDecoder(res.Body).Decode(&job))
			mustSucceed(t, res.Body.Close())
		}
		time.AfterFunc(time.Second, func() { _ = os.Rename(next, w.file) })
		res, err := follower.Get("https://n2:2/v1/jobs/" + job.ID + "/result?waitMs=6000")
		mustSucceed(t, err)
		defer res.Body.Close()
		if res.StatusCode != http.StatusAccepted {
			t.Errorf("a wait for an unfinished job has ended with %s", res.Status)
		}
		if _, err := os.Stat(next); err == nil {
			t.Error("the old secret was not dropped during the wait")
		}
	})
}

func TestSecret_TheCertificateHasTheAdvertisedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSecretWorld(t, newSecret(t))
		w.start("n1", func(c *Config) { c.APIAdvertise = "198.51.100.1:2" })
		config := trusting(t, w.file)
		config.ServerName = "198.51.100.1" // which TLS does not send
		conn, err := w.dial(w.ctx, "n1:2")
		mustSucceed(t, err)
		defer conn.Close()
		mustSucceed(t, tls.Client(conn, config).Handshake())
	})
}

// The clock of a synctest bubble is years behind that of a certificate from outside it.
func TestSecret_AWrongClockIsNamed(t *testing.T) {
	file := newSecret(t)
	ahead, err := secret.OpenNode(file, "n2")
	mustSucceed(t, err)
	fromTheFuture := []tls.Certificate{*ahead.Current().Cert}
	synctest.Test(t, func(t *testing.T) {
		w := newSecretWorld(t, file, "n1", "n2", "n3")
		listener, err := w.network.Listen("n2:2")
		mustSucceed(t, err)
		n2 := &http.Server{TLSConfig: &tls.Config{Certificates: fromTheFuture}}
		n2.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelWarn)
		go func() { _ = n2.ServeTLS(listener, "", "") }()
		defer n2.Close()
		n1 := w.start("n1")
		w.start("n3")
		w.staysEmpty("n1", "n3")
		want := []string{"n2 (whose clock differs)"}
		if got := n1.Status().AbsentFounders; !slices.Equal(got, want) {
			t.Errorf("waits for %q, want %q", got, want)
		}

		config := trusting(t, file)
		config.Certificates = fromTheFuture
		_, err = w.status(w.client("n1", certs.HTTP2, "", config))
		if err == nil || !strings.Contains(err.Error(), "wrong clock") || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want only the clock to be blamed", err)
		}
	})
}

func TestSecret_TheStatusShowsAFileThatPreventsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		good := newSecret(t)
		w := newSecretWorld(t, good)
		w.startAlone()
		client := w.client("n1", certs.HTTP2, testToken, trusting(t, good))
		expect := func(when, want string) {
			time.Sleep(2 * secret.ReloadInterval)
			ctx, call := connect.NewClientContext(w.ctx)
			_, err := client.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
			mustSucceed(t, err)
			if got := call.ResponseHeader().Get(secret.FileHeader); got != want {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		expect("at first", "")
		mustSucceed(t, os.Truncate(w.file, 60))
		expect("damaged", "unusable")
		mustSucceed(t, os.Remove(w.file))
		expect("missing", "unusable")
		w.install(good)
		expect("repaired", "")
		t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(w.file))
		expect("under systemd", "copy")
	})
}
