package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// accessWorld is a world whose nodes are called over their API, with or without TLS.
type accessWorld struct {
	*world
	dialAPI func(ctx context.Context, address string) (net.Conn, error) // for the clients

	certs   string // the directory of the CA; "" without TLS
	clients map[string]*http.Client

	lagging sync.Map // by Raft address: the last entry that a node may get
	alone   sync.Map // IDs of the nodes that cannot reach the others' APIs
}

// caller is a client of the API.
type caller struct {
	name        string
	token       string
	certificate string // the name of its directory below certs; "app" by default, "." for none
	header      http.Header
}

func newAccessWorld(t *testing.T, secure bool, founders ...string) *accessWorld {
	w := &accessWorld{world: newWorld(t, founders...), clients: map[string]*http.Client{}}
	w.dialAPI = w.dial
	if secure {
		w.issueCertificates()
	}
	for _, name := range []string{"app", ".", "n1", "gone"} {
		w.clients[name] = w.newClient(name)
	}
	return w
}

func (w *accessWorld) issueCertificates() {
	w.certs = filepath.Join(w.t.TempDir(), "certs")
	ca, err := authority.Create(w.certs)
	if err != nil {
		w.t.Fatal(err)
	}
	members := []authority.Member{{Role: certs.Client, Name: "app"}}
	for _, id := range []string{"n1", "n2", "n3", "gone", "copy"} {
		node := certs.Identity{Role: certs.Node, Name: id}
		members = append(members, authority.Member{Identity: node, Hosts: []string{id}})
	}
	for _, m := range members {
		if _, err := ca.Issue(m, 24*time.Hour); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *accessWorld) newClient(certificate string) *http.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return w.dialAPI(ctx, address) }
	if w.certs != "" {
		folder, err := certs.Open(filepath.Join(w.certs, certificate))
		if err != nil {
			w.t.Fatal(err)
		}
		dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := w.dialAPI(ctx, address)
			if err != nil {
				return nil, err
			}
			secured, err := folder.Dialed(ctx, conn, address, certs.HTTP2)
			return struct{ net.Conn }{secured}, err
		}
	}
	transport := &http.Transport{Protocols: new(http.Protocols), DialContext: dial, MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true) // TLS is below it
	w.t.Cleanup(transport.CloseIdleConnections)
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, CheckRedirect: stay}
}

func (w *accessWorld) start(id string, change ...func(*Config)) *testNode {
	w.t.Helper()
	own := func(c *Config) {
		c.CheckInvariants = false
		if w.certs != "" {
			c.Certificates = filepath.Join(w.certs, id)
		}
		c.RaftTransport = func() (raft.Transport, error) {
			return laggingTransport{w.transport(id).(*raft.InmemTransport), w}, nil
		}
		c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
			if _, alone := w.alone.Load(id); alone {
				return nil, &net.OpError{Op: "dial", Err: errors.New("no route")}
			}
			return w.dial(ctx, address)
		}
	}
	return w.world.start(id, append([]func(*Config){own}, change...)...)
}

// three starts the founders, and returns when all are ready.
func (w *accessWorld) three() (leader, follower, other string) {
	w.t.Helper()
	ids := []string{"n1", "n2", "n3"}
	for _, id := range ids {
		w.start(id)
	}
	first := w.leader(ids...)
	rest := w.others(first, ids...)
	w.settle(first.id, rest...)
	return first.id, rest[0], rest[1]
}

// settle waits until some nodes are ready, and have applied what the leader has.
func (w *accessWorld) settle(leader string, ids ...string) {
	w.t.Helper()
	index, _ := w.nodes[leader].Machine().Applied()
	w.caughtUp(index, ids...)
	for _, id := range ids {
		w.until(id+" is ready", func() bool {
			_, known := w.nodes[id].LeaderAPI()
			return known && w.nodes[id].Unready() == "" && !w.nodes[id].currentIdentity().Joining
		})
	}
}

// lag keeps the log from a node, which still knows its leader.
func (w *accessWorld) lag(id string) { w.lagAfter(id, 0) }

func (w *accessWorld) lagAfter(id string, index uint64) { w.lagging.Store(w.address(id), index) }

func (w *accessWorld) release(id string) { w.lagging.Delete(w.address(id)) }

// restartAlone cuts a node's power, and starts it where it can reach no other.
func (w *accessWorld) restartAlone(id string) {
	w.crash(id, true, nil)
	w.alone.Store(id, true)
	w.start(id)
}

func (w *accessWorld) reconnect(id string) {
	w.alone.Delete(id)
	w.heal(id)
}

type laggingTransport struct {
	*raft.InmemTransport
	w *accessWorld
}

func (l laggingTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (l laggingTransport) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse,
) error {
	last, lags := l.w.lagging.Load(to)
	if !lags || len(q.Entries) == 0 {
		return l.InmemTransport.AppendEntries(id, to, q, res)
	}
	part := *q
	part.Entries = slices.DeleteFunc(slices.Clone(q.Entries), func(e *raft.Log) bool { return e.Index > last.(uint64) })
	if len(part.Entries) > 0 {
		_ = l.InmemTransport.AppendEntries(id, to, &part, res) // the leader must not learn of it
	}
	return errors.New("the link is too slow")
}

// open sends a request, and returns when the response has begun.
func (w *accessWorld) open(ctx context.Context, node string, by caller, r route, body io.Reader) (*http.Response, error) {
	method := http.MethodPost
	if r.body == "" {
		method = http.MethodGet
	}
	if body == nil {
		content := []byte(r.body)
		if r.kind == streamKind {
			content = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(content))), content...)
		}
		body = bytes.NewReader(content)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+node+":2"+r.path, body)
	if err != nil {
		return nil, err
	}
	if by.header != nil {
		req.Header = by.header.Clone()
	}
	req.Header.Set("Content-Type", cmp.Or(r.kind, "application/json"))
	req.Header.Set("Cookie", "fanfold-form=form")
	if by.token != "" {
		req.Header.Set("Authorization", "Bearer "+by.token)
	}
	if r.relayed {
		req.Header.Set(wire.NodeHeader, cmp.Or(w.leaderID(), node))
	}
	return w.clients[cmp.Or(by.certificate, "app")].Do(req)
}

func (w *accessWorld) leaderID() string {
	for id, n := range w.nodes {
		if n.Node == nil {
			continue
		}
		if _, leads := n.Leading(); leads {
			return id
		}
	}
	return ""
}

// call returns the status and body of a response, or 0 and the error.
func (w *accessWorld) call(node string, by caller, r route) (status int, body string) {
	ctx, cancel := context.WithTimeout(w.ctx, 30*time.Second)
	defer cancel()
	res, err := w.open(ctx, node, by, r, nil)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	if res.Header.Get("Content-Type") == "text/event-stream" {
		return res.StatusCode, ""
	}
	content, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(content)
}

// verdict is what a node has done with a call.
type verdict string

const (
	allowed     verdict = "allowed" // it passed the guards, even if it then failed
	denied      verdict = "denied"
	unavailable verdict = "unavailable"
)

func (w *accessWorld) ask(node string, by caller, r route) (v verdict, response string) {
	status, body := w.call(node, by, r)
	response = fmt.Sprintf("%d %.200q", status, body)
	// A stream has its error at its end, and a submission in the result of each job.
	has := func(code string) bool {
		return strings.HasPrefix(r.path, rpcPath) && strings.Contains(body, `"`+code+`"`)
	}
	switch {
	case status == 401, status == 403, has("unauthenticated"), has("permission_denied"), has("FORBIDDEN"):
		return denied, response
	case r.path == "/ui/do" && status == http.StatusConflict: // the page of any action that has failed
		return denied, response
	case strings.HasPrefix(body, "Limit of concurrent requests"): // of /metrics, behind the guards
	case status == 0, status == 502, status == 503, has("unavailable"):
		return unavailable, response
	}
	return allowed, response
}

// admin makes a call that must succeed, with the token root.
func (w *accessWorld) admin(node, rpc, body string) string {
	w.t.Helper()
	status, response := w.call(node, caller{token: "root"}, route{path: rpcPath + rpc, body: body})
	if status != http.StatusOK {
		w.t.Fatalf("%s at %s: %d %s", rpc, node, status, response)
	}
	return response
}

// tokenRequest is the body of CreateToken. more has further fields, each after a comma.
func tokenRequest(name, secret, role, more string) string {
	sum := sha256.Sum256([]byte(secret))
	hash := base64.StdEncoding.EncodeToString(sum[:])
	return fmt.Sprintf(`{"name":%q,"role":%q,"sha256":%q%s}`, name, role, hash, more)
}

// createToken creates a token whose secret is its name.
func (w *accessWorld) createToken(node, name, role, more string) caller {
	w.t.Helper()
	w.admin(node, "CreateToken", tokenRequest(name, name, role, more))
	return caller{name: name, token: name}
}

func (w *accessWorld) revokeToken(node, name string) {
	w.t.Helper()
	w.admin(node, "DeleteToken", fmt.Sprintf(`{"name":%q}`, name))
}

// revokeLastToken does what only a leader of release 0.9 allows.
func (w *accessWorld) revokeLastToken(leader, name string) {
	w.t.Helper()
	eng, _ := w.nodes[leader].Leading()
	_, err := eng.DeleteToken(w.ctx, name)
	mustSucceed(w.t, err)
}
