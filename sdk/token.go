package sdk

import (
	"context"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Role is the set of permissions of a token (RBAC).
type Role string

// Roles.
const (
	RoleRead    Role = "read"    // read everything
	RoleSubmit  Role = "submit"  // read; submit, start and cancel jobs; create batches
	RoleWork    Role = "work"    // run tasks
	RoleOperate Role = "operate" // manage jobs, queues, limits, schedules and webhooks
	RoleBackup  Role = "backup"  // take backups, and run tasks, such as scheduled backups
	RoleJoin    Role = "join"    // join a node, which then receives all cluster data
	RoleMetrics Role = "metrics" // read /metrics, and nothing else
	RoleAdmin   Role = "admin"   // everything, including nodes and tokens
)

// Token describes an API token for [Client.CreateToken].
type Token struct {
	Name string
	Role Role
	// Namespaces limits the token to these namespaces. Empty means all.
	Namespaces []string
	// Queues limits the queues that the token may serve, submit to and configure. Empty means all.
	Queues  []string
	Expires time.Time // zero: never
}

// TokenStatus describes an existing token. It does not contain the secret.
type TokenStatus = apiv1.Token

// CreateToken creates an API token and returns its secret, which cannot be retrieved later. The
// first token turns on authentication for the whole cluster, and must be an admin token that does
// not expire. See ClientConfig.Token.
func (c *Client) CreateToken(ctx context.Context, t Token) (secret string, err error) {
	secret, sum := wire.NewSecret()
	q := &apiv1.CreateTokenRequest{Name: t.Name, Sha256: sum, Role: string(t.Role), Namespaces: t.Namespaces, Queues: t.Queues}
	if !t.Expires.IsZero() {
		q.ExpiresMs = t.Expires.UnixMilli()
	}
	err = c.retry(ctx, writeCall, sending(rpc.CreateToken, q))
	if err != nil {
		return "", fmt.Errorf("sdk: create token %s: %w", t.Name, err)
	}
	return secret, nil
}

// Tokens lists the tokens of the cluster by name.
func (c *Client) Tokens(ctx context.Context) (all []*TokenStatus, err error) {
	res, err := c.unary(ctx, readCall, rpc.ListTokens, &apiv1.ListTokensRequest{})
	if err != nil {
		return nil, fmt.Errorf("sdk: list tokens: %w", err)
	}
	return res.GetTokens(), nil
}

// RevokeToken revokes a token, taking effect within seconds. It returns [ErrNotFound] if there is
// no such token. Unless the nodes have a secret, it returns [ErrConflict] for the last token.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	q := &apiv1.DeleteTokenRequest{Name: name}
	return c.mutate(ctx, "revoke token "+name, sending(rpc.DeleteToken, q), ErrNotFound)
}
