package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	runner              = "runner" // name in the certificate of all clients and workers
	certificateValidity = 90 * 24 * time.Hour
	handshakeTimeout    = 5 * time.Second
)

// secrets holds the credentials of a secure site: a CA, certificate directories and two tokens. A
// nil *secrets stands for a site without authentication.
type secrets struct {
	dir   string
	ca    *authority.Authority
	admin token
	work  token
}

type token struct {
	role   sdk.Role
	secret string
	sum    []byte
}

func newToken(role sdk.Role) token {
	secret, sum := wire.NewSecret()
	return token{role, secret, sum}
}

func (s *Site) newSecrets() (*secrets, error) {
	dir := filepath.Join(s.cfg.Dir, "certificates")
	ca, err := authority.Create(dir)
	if err != nil {
		return nil, err
	}
	x := &secrets{dir: dir, ca: ca, admin: newToken(sdk.RoleAdmin), work: newToken(sdk.RoleWork)}
	_, err = ca.Issue(authority.Member{Role: certs.Client, Name: runner}, certificateValidity)
	for _, n := range s.Nodes {
		err = errors.Join(err, x.issue(n.ID))
	}
	return x, err
}

// issue makes the certificate of a node.
func (x *secrets) issue(node string) error {
	if x == nil {
		return nil
	}
	_, err := x.ca.Issue(authority.Member{Role: certs.Node, Name: node, Hosts: []string{"127.0.0.1"}}, certificateValidity)
	return err
}

func (x *secrets) node(id string) []string {
	if x == nil {
		return nil
	}
	return []string{"--tls", filepath.Join(x.dir, id)}
}

// worker returns the flags of a worker. One behind a proxy needs no certificate.
func (x *secrets) worker(proxied bool) []string {
	if x == nil {
		return nil
	}
	if proxied {
		return []string{"--token", x.work.secret}
	}
	return []string{"--tls", filepath.Join(x.dir, runner), "--token", x.work.secret}
}

// client adds the admin credentials to a client's configuration.
func (x *secrets) client(c sdk.ClientConfig) sdk.ClientConfig {
	if x != nil {
		c.Certificates, c.Token = filepath.Join(x.dir, runner), x.admin.secret
	}
	return c
}

// upstream returns the dialer of a proxy, which speaks TLS to the nodes with the clients'
// certificate.
func (x *secrets) upstream(dial dialer) (dialer, error) {
	if x == nil {
		return dial, nil
	}
	folder, err := certs.Open(filepath.Join(x.dir, runner))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		secured, err := folder.Dialed(ctx, conn, address, certs.HTTP1)
		if err != nil { // nothing was sent, so the proxy may try the next node
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return secured, nil
	}, nil
}

// requireTokens creates the tokens, which makes the cluster require authentication.
func (x *secrets) requireTokens(ctx context.Context, by *sdk.Client) error {
	if x == nil {
		return nil
	}
	for _, t := range []token{x.admin, x.work} {
		err := by.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			_, err := api.CreateToken(ctx, &apiv1.CreateTokenRequest{Name: string(t.role), Role: string(t.role), Sha256: t.sum})
			return err
		})
		if err != nil {
			return fmt.Errorf("create a token with role %s: %w", t.role, err)
		}
	}
	return nil
}

// certificateReload is long enough for every process to reload its certificates.
const certificateReload = 2500 * time.Millisecond

// ChangeCA replaces the CA and all certificates, in the steps of `fanfold tls rotate`.
func (s *Site) ChangeCA(ctx context.Context) error {
	x := s.secrets
	for step := authority.Trusted; step <= authority.Replaced; step++ {
		ca, err := authority.Open(x.dir)
		if err != nil {
			return err
		}
		if done, err := ca.Rotate(certificateValidity); err != nil || done != step {
			return fmt.Errorf("step %d of the CA rotation returned step %d: %w", step, done, err)
		}
		x.ca = ca
		if !wait.Sleep(ctx, certificateReload) {
			return ctx.Err()
		}
	}
	return nil
}
