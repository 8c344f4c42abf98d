package clustercmd

import (
	"context"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// checkSecrets reports which secrets each node trusts, if the command has a secret file. A node that
// has missed the last step of a change looks healthy, and still admits holders of the old secret.
func checkSecrets(ctx context.Context, client *apiclient.Client, nodes []apiclient.Probe, path string) (all []Finding) {
	if path == "" {
		return nil
	}
	for _, p := range nodes {
		if p.Status == nil { // another check reports it
			continue
		}
		f := Finding{About: "secret of " + p.Status.GetNodeId(), Result: Warn}
		ids, err := secretsAt(ctx, client, p.Address)
		switch {
		case err != nil:
			f.Says = "unknown: " + err.Error()
		case strings.Contains(ids, ","):
			f.Says = "trusts several: " + ids + "; the first signs"
			f.Next = "finish changing the secret, and restart the node under systemd; see docs/security.md"
		default:
			f.Result = Pass
			f.Says = "trusts only " + ids
		}
		if !slices.Contains(all, f) { // several addresses may lead to one node
			all = append(all, f)
		}
	}
	return all
}

// checkSecretFile reports a node that may be unable to restart. It keeps running with the secrets that
// it last read, so nothing else shows the damage.
func checkSecretFile(p apiclient.Probe) []Finding {
	f := Finding{About: "secret file of " + p.Status.GetNodeId()}
	switch p.SecretFile {
	case secret.FileUnusable:
		f.Result = Warn
		f.Says = "is missing, unreadable or damaged, so the node could not restart"
		f.Next = "do not restart the node: copy the file from another node; its log has the details"
	case secret.FileCopied:
		f.Result = Pass
		f.Says = "not checked: the unit has a copy"
		f.Next = "before a restart, check that `fanfold secret ca /etc/fanfold/secret` succeeds on that machine"
	default:
		return nil
	}
	return []Finding{f}
}

func secretsAt(ctx context.Context, client *apiclient.Client, address string) (ids string, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	ctx, call := connect.NewClientContext(ctx)
	if _, err := client.At(address).ListTokens(ctx, &apiv1.ListTokensRequest{}); err != nil {
		return "", err
	}
	return call.ResponseHeader().Get(secret.ClosedHeader), nil
}
