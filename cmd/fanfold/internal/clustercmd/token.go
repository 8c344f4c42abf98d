package clustercmd

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func tokenCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("token", "Manage API tokens and their roles (RBAC)", tokenListCmd(a),
		tokenCreateCmd(a), tokenRevokeCmd(a))
	cmd.Example = cli.Examples(
		"fanfold token create ci --role submit",
		"fanfold token list",
	)
	return cmd
}

func tokenCreateCmd(a *cli.App) *cobra.Command {
	var role string
	var validity time.Duration
	var namespaces, queues []string
	cmd := &cobra.Command{
		Use:   "create NAME --role read|submit|work|operate|backup|join|metrics|admin [--namespace A,B] [--queue A,B] [--expires-in 30d]",
		Short: "Create a token and print its secret once",
		Example: cli.Examples(
			"export FANFOLD_TOKEN=$(fanfold token create root --role admin)",
			"fanfold token create ci --role submit --expires-in 30d",
			"fanfold token create mailer --role work --namespace eu,us --queue mail",
		),
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Creates a token and prints its secret to stdout. The secret cannot be shown again, because the
cluster stores only its SHA-256 hash. The first token must be an admin token that never expires.
Unless the nodes have --secret-file, which always requires credentials, it turns on authentication.

--namespace scopes the token to those namespaces. --queue scopes it to those queues: its workers
serve only them, its jobs go only to them, and it cannot change other queues.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "role"); err != nil {
				return err
			}
			secret, sum := wire.NewSecret()
			request := &apiv1.CreateTokenRequest{
				Name: args[0], Role: role, Sha256: sum, Namespaces: namespaces, Queues: queues,
			}
			if validity > 0 {
				request.ExpiresMs = time.Now().Add(validity).UnixMilli()
			}
			if _, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.CreateToken, request); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, secret)
			return err
		},
	}
	cmd.Flags().StringVar(&role, "role", "",
		"role: read, submit, work, operate, backup, join, metrics or admin (required)")
	cmd.Flags().StringSliceVar(&namespaces, "namespace", nil,
		"comma-separated namespaces to scope the token to (default: all)")
	cmd.Flags().StringSliceVar(&queues, "queue", nil, "comma-separated queues to scope the token to (default: all)")
	userinput.PositiveDurationVar(cmd.Flags(), &validity, "expires-in", 0, "omit the flag for a token that never expires",
		"token validity period (default: until revoked)")
	return cmd
}

func tokenListCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List tokens, without their secrets",
		Example: cli.Examples("fanfold token list"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListTokens,
				&apiv1.ListTokensRequest{})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("NAME", "ROLE", "NAMESPACES", "QUEUES", "CREATED", "EXPIRES")
				for _, t := range answer.GetTokens() {
					expires := "never"
					if t.GetExpiresMs() > 0 {
						expires = time.UnixMilli(t.GetExpiresMs()).Format(time.RFC3339)
					}
					rows.Add(t.GetName(), t.GetRole(), cli.JoinOrAll(t.GetNamespaces()), cli.JoinOrAll(t.GetQueues()),
						time.UnixMilli(t.GetCreatedMs()).Format(time.RFC3339), expires)
				}
			})
		},
	}
}

func tokenRevokeCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "revoke NAME",
		Short:   "Revoke a token, effective within seconds",
		Example: cli.Examples("fanfold token revoke ci"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		Long: `Revokes a token, effective within seconds. Unless the nodes have --secret-file, the last token
cannot be revoked: create another admin token first.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return revokeToken(cmd.Context(), a, args[0])
		},
	}
	cmd.Flags().Bool("yes", false, "has no effect") // scripts for release 0.9 pass it
	_ = cmd.Flags().MarkHidden("yes")
	return cmd
}

// revokeToken revokes a token, and says so if it was the last.
func revokeToken(ctx context.Context, a *cli.App, name string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	request := &apiv1.DeleteTokenRequest{Name: name}
	if _, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.DeleteToken, request); err != nil {
		return err
	}
	a.Note("token %s revoked", name)
	left, closed, err := listTokens(ctx, client)
	switch last := err == nil && len(left) == 0; {
	case last && closed:
		a.Note("that was the last token: create another with `fanfold token create NAME --role admin --secret-file FILE`")
	case last: // a leader of release 0.9 allows it
		a.Note("warning: that was the last token, so authentication is off: anyone who can reach the cluster has " +
			"full access until you run `fanfold token create NAME --role admin`")
	}
	return nil
}

// listTokens returns the cluster's tokens, and whether it stays closed without any. It gives up
// early, because its callers have other work.
func listTokens(ctx context.Context, client *apiclient.Client) (all []*apiv1.Token, closed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	list := func(
		api apiv1connect.FanfoldClient, ctx context.Context, req *apiv1.ListTokensRequest,
	) (*apiv1.ListTokensResponse, error) {
		ctx, call := connect.NewClientContext(ctx)
		res, err := api.ListTokens(ctx, req)
		closed = err == nil && call.ResponseHeader().Get(secret.ClosedHeader) != ""
		return res, err
	}
	answer, err := apiclient.Call(ctx, client, list, &apiv1.ListTokensRequest{})
	return answer.GetTokens(), closed, err
}
