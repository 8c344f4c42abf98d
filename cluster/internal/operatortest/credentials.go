package operatortest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	clientName = "app"
	validity   = 365 * 24 * time.Hour
	// reloadTime is when a node or a client has noticed new certificates.
	reloadTime = 1500 * time.Millisecond
)

// certificatesOf returns the copy of a certificate directory that its owner reads.
func (r *run) certificatesOf(name string) string { return filepath.Join(r.dir, "distributed", name) }

func (r *run) caDir() string { return filepath.Join(r.dir, "ca") }

func (r *run) createCA() (err error) {
	if r.ca, err = authority.Create(r.caDir()); err != nil {
		return err
	}
	if err := r.issue(authority.Member{Role: certs.Client, Name: clientName}); err != nil {
		return err
	}
	r.http, err = NewHTTPClient(r.site, r.certificatesOf(clientName))
	return err
}

func (r *run) issueNodeCertificate(n *node) error {
	return r.issue(authority.Member{Role: certs.Node, Name: n.id, Hosts: []string{n.host}})
}

func (r *run) issue(m authority.Member) error {
	if _, err := r.ca.Issue(m, validity); err != nil {
		return err
	}
	return r.copyCertificates(m.Name)
}

func (r *run) copyCertificates(name string) error {
	if err := os.MkdirAll(r.certificatesOf(name), 0o700); err != nil {
		return err
	}
	for _, file := range []string{certs.CAFile, certs.CertFile, certs.KeyFile} {
		content, err := os.ReadFile(filepath.Join(r.caDir(), name, file))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(r.certificatesOf(name), file), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// distribute copies the directories one after another, so that old and new certificates meet. A
// machine that is down finds its copy when it returns.
func (r *run) distribute() (actions []action) {
	names := []string{clientName}
	for _, n := range r.members() {
		names = append(names, n.id)
	}
	for _, name := range names {
		try := func(ctx context.Context) error {
			r.locked(func() { r.must(r.copyCertificates(name)) }) // no node is started with half of them
			sleep(ctx, reloadTime)
			return nil
		}
		actions = append(actions, action{name: "copy the certificates of " + name, span: reloadTime, try: try})
	}
	return actions
}

func (r *run) renewCertificates() []action {
	renew := action{name: "renew the certificates", try: func(ctx context.Context) error {
		if r.shell != nil {
			return r.changeCA(ctx, "renew")
		}
		_, err := r.ca.Renew(validity)
		return err
	}}
	return append([]action{renew}, r.distribute()...)
}

// rotateCA is one of the three stages of replacing the CA.
func (r *run) rotateCA() []action {
	rotate := action{name: "rotate the CA by one stage", try: func(ctx context.Context) error {
		if r.shell != nil {
			return r.changeCA(ctx, "rotate")
		}
		_, err := r.ca.Rotate(validity)
		return err
	}}
	return append([]action{rotate}, r.distribute()...)
}

// changeCA runs `fanfold tls VERB`.
func (r *run) changeCA(ctx context.Context, verb string) error {
	_, err := r.execute(ctx, "tls", verb, r.caDir())
	if err == nil {
		r.ca, err = authority.Open(r.caDir())
	}
	return err
}

type token struct{ name, secret string }

// createToken uses a new name for each attempt, because a failed one may have created a token whose
// secret is lost.
func (r *run) createToken(role sdk.Role) action {
	return action{name: fmt.Sprint("create a token to ", role), span: callTime, try: func(ctx context.Context) error {
		name := fmt.Sprintf("%s-%d", role, time.Now().UnixMilli())
		secret, err := r.newSecret(ctx, name, role)
		if err == nil {
			r.tokens[role] = token{name: name, secret: secret}
		}
		return err
	}}
}

func (r *run) newSecret(ctx context.Context, name string, role sdk.Role) (string, error) {
	if r.shell != nil {
		return r.execute(ctx, r.currentTarget().with("token", "create", name, "--role", string(role))...)
	}
	return r.admin.CreateToken(ctx, sdk.Token{Name: name, Role: role})
}

func (r *run) revokeToken(ctx context.Context, name string) error {
	if r.shell != nil {
		return r.command(ctx, "token", "revoke", name)
	}
	return r.admin.RevokeToken(ctx, name)
}

func (r *run) rotateTokens() []action {
	old := r.tokens[sdk.RoleAdmin]
	revoke := action{name: "revoke the other tokens", span: callTime, try: func(ctx context.Context) error {
		all, err := r.admin.Tokens(ctx)
		if err != nil {
			return err
		}
		for _, t := range all {
			if t.Name == r.tokens[sdk.Role(t.Role)].name {
				continue
			}
			if err := r.revokeToken(ctx, t.Name); err != nil {
				return err
			}
		}
		r.locked(func() { r.revoked = old.secret })
		return nil
	}}
	create := []action{r.createToken(sdk.RoleAdmin), r.createToken(sdk.RoleSubmit), r.createToken(sdk.RoleWork)}
	return append(create, r.deploy(), revoke)
}
