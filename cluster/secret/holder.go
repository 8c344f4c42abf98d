package secret

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// ReloadInterval is how long a secret file is used before it is read again.
const ReloadInterval = time.Second

// operatorName is the name in the certificate of a command that has the secret, as the audit log
// shows it.
const operatorName = "secret"

// maxNames limits the certificates that a node keeps for the names that clients ask for.
const maxNames = 64

// hostPattern matches host names and IP addresses, but no wildcard.
var hostPattern = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,253}$`)

func isInvalidHost(host string) bool { return !hostPattern.MatchString(host) }

// Holder is the TLS identity of a process that has a secret file. It issues its own certificate,
// renews it, and follows changes to the file. It is the counterpart of certs.Folder, and is safe for
// concurrent use.
type Holder struct {
	path string
	who  certs.Identity
	// advertised has the hosts of a node that a client may dial without naming them.
	advertised []string

	mu       sync.Mutex                  // guards what follows
	file     *File                       // the last valid content
	set      *certs.Set                  // issued from file
	named    map[string]*tls.Certificate // also issued from file, by their hosts
	reported *certs.Set                  // set at the previous Look
	lastRead time.Time
	loadErr  error // why the file on disk is not in use
}

// OpenNode returns the identity of the node id, which is known under the advertised hosts.
func OpenNode(path, id string, advertised ...string) (*Holder, error) {
	return open(&Holder{path: path, who: certs.Identity{Role: certs.Node, Name: id}, advertised: advertised})
}

// OpenOperator returns the identity of a command, which nodes treat as an admin.
func OpenOperator(path string) (*Holder, error) {
	return open(&Holder{path: path, who: certs.Identity{Role: certs.Client, Name: operatorName}})
}

func open(h *Holder) (*Holder, error) {
	h.reload()
	if h.loadErr != nil {
		return nil, h.loadErr
	}
	if err := h.file.CheckPrivate(h.path); err != nil {
		return nil, err
	}
	h.reported = h.set
	return h, nil
}

// reload reads the file, and issues a certificate if the file has changed or renewal is due. An
// invalid file does not stop renewals, which then use the previous secrets. The caller holds mu.
func (h *Holder) reload() {
	h.lastRead = time.Now()
	file, err := Read(h.path)
	h.loadErr = err
	if err != nil {
		file = h.file
	}
	if file == nil {
		return
	}
	if h.file != nil && file.Equal(h.file) && !renewalDue(h.set.Cert.Leaf) {
		return
	}
	set, err := file.issue(h.who, nil)
	if err != nil {
		h.loadErr = err
		return
	}
	h.file = file
	h.set = set
	h.named = map[string]*tls.Certificate{}
}

// File returns the secrets that are in use.
func (h *Holder) File() *File {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file
}

// FileState returns FileUnusable, FileCopied, or "" if a restart would find a valid file.
func (h *Holder) FileState() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.loadErr != nil:
		return FileUnusable
	case filepath.Dir(h.path) == os.Getenv("CREDENTIALS_DIRECTORY"):
		return FileCopied
	}
	return ""
}

// Current returns the certificate and the trusted CAs.
func (h *Holder) Current() *certs.Set {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.lastRead) >= ReloadInterval {
		h.reload()
	}
	return h.set
}

// Look reads the file now. An error says why it is not in use. changed reports any change since
// the previous Look, including one that Current has found.
func (h *Holder) Look() (changed bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reload()
	changed = h.set != h.reported
	h.reported = h.set
	return changed, h.loadErr
}

// ServerConfig is like certs.Folder.ServerConfig: the caller must verify client certificates.
func (h *Holder) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: h.certificateFor,
		ClientAuth:     tls.RequestClientCert,
		NextProtos:     protocols,
		// A resumed session would skip verification against the current CAs.
		SessionTicketsDisabled: true,
	}
}

// certificateFor returns a certificate for the name that a client asks for. A client that dials an
// IP address sends none. It gets one for the address that it has reached, and for the advertised
// hosts, because behind NAT it has dialed one of those.
//
// So applications may use any name that leads to a node, such as that of a load balancer. Nothing is
// lost by that, because the CA signs only for this cluster.
func (h *Holder) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	hosts := []string{hello.ServerName}
	if hello.ServerName == "" {
		local, _ := netip.ParseAddrPort(hello.Conn.LocalAddr().String()) // invalid without TCP
		hosts = append([]string{local.Addr().WithZone("").String()}, h.advertised...)
	}
	hosts = slices.Compact(slices.DeleteFunc(hosts, isInvalidHost))
	unnamed := h.Current().Cert
	if len(hosts) == 0 {
		return unnamed, nil
	}
	key := strings.Join(hosts, ",")
	h.mu.Lock()
	file := h.file
	named := h.named // reload replaces the map, which drops what is issued from an outdated file
	cert := named[key]
	h.mu.Unlock()
	if cert != nil {
		return cert, nil
	}
	// Without the lock, so that callers who ask for many names do not hold up the other nodes.
	set, err := file.issue(h.who, hosts)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(named) >= maxNames {
		clear(named)
	}
	named[key] = set.Cert
	return set.Cert, nil
}

// Dialed runs a command's handshake on a connection to address. Any node of the cluster will do,
// under any name, because only a holder of the secret has a node's certificate.
func (h *Holder) Dialed(ctx context.Context, conn net.Conn, address, protocol string) (*tls.Conn, error) {
	secured, err := h.DialedNode(ctx, conn, "", protocol)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return secured, nil
}

// DialedNode runs the client's handshake with the node id, or with any node if id is "". On an
// error, it closes conn.
func (h *Holder) DialedNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (*tls.Conn, error) {
	set := h.Current()
	secured := tls.Client(conn, &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   protocols,
		Certificates: []tls.Certificate{*set.Cert},
		// VerifyConnection checks the chain, and the peer's identity instead of its host name.
		InsecureSkipVerify: true,
		VerifyConnection:   func(s tls.ConnectionState) error { return verifyNode(set, s.PeerCertificates, id) },
	})
	err := secured.HandshakeContext(ctx)
	if err == nil {
		return secured, nil
	}
	_ = conn.Close()
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return nil, errors.New("it does not speak TLS: start that node with --secret-file")
	}
	return nil, err
}
