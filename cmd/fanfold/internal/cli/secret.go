package cli

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// The two settings of a cluster with a secret. Nodes and commands take the same.
const (
	HostsFlag  = "hosts"
	SecretFlag = "secret-file"
)

// The ports of every node in --hosts.
const (
	APIPort  = "7400"
	RaftPort = "7401"
)

// hostPattern matches the names and IPv4 addresses that are also valid node IDs.
var hostPattern = regexp.MustCompile(`^[a-z0-9_][a-z0-9._-]{0,63}$`)

// ParseHosts returns the nodes that --hosts stands for. Each has its host name as its ID.
func ParseHosts(hosts []string) (all []cluster.Peer, err error) {
	for _, host := range hosts {
		host = strings.ToLower(strings.TrimSpace(host))
		if !hostPattern.MatchString(host) {
			return nil, exit.Usagef("invalid host %q in --hosts: give a name of up to 64 characters or an IPv4 "+
				"address, without a port; for anything else, nodes take --peers and commands --address", host)
		}
		p := cluster.Peer{
			ID:          host,
			RaftAddress: net.JoinHostPort(host, RaftPort),
			APIAddress:  net.JoinHostPort(host, APIPort),
		}
		if slices.Contains(all, p) {
			return nil, exit.Usagef("--hosts names %s twice", host)
		}
		all = append(all, p)
	}
	return all, nil
}

// checkSecretFlags rejects the two settings where they would have no effect, because the user would
// believe in a protection that is not there.
func checkSecretFlags(cmd *cobra.Command) error {
	command := commandName(cmd)
	storesThem := command == "context set"
	unsupported := shunsSecret(cmd) || (strings.HasPrefix(command, "context") && !storesThem)
	for _, name := range []string{HostsFlag, SecretFlag} {
		f := cmd.Flags().Lookup(name)
		if f != nil && f.Changed && unsupported {
			return exit.With(exit.Usage, "to reach a cluster with a secret, give this command --address, "+
				"a token, and --tls with a directory that has ca.crt",
				fmt.Errorf("`fanfold %s` does not take --%s", command, name))
		}
	}
	return nil
}

// commandsWithoutSecret, with their subcommands, are applications or start a temporary cluster.
var commandsWithoutSecret = []string{
	"bench", "chaos", "demo", "dev", "map", "mapreduce", "worker exec", "worker watch",
}

func shunsSecret(cmd *cobra.Command) bool {
	return slices.ContainsFunc(commandsWithoutSecret, func(name string) bool {
		return strings.HasPrefix(commandName(cmd)+" ", name+" ")
	})
}

// commandName returns a command's path without the binary, such as "token create".
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// secretMark precedes the path of a secret in the TLS field of a context. A field of its own would
// make the whole file unreadable for release 0.8, in applications too. This way, they and the SDKs
// reject only that context, for its missing certificates, and so never connect without TLS.
const secretMark = SecretFlag + ":"

// SecretOf returns the path of a context's secret.
func SecretOf(c wire.Context) (path string, ok bool) { return strings.CutPrefix(c.TLS, secretMark) }

// SetSecret gives a context the secret at an absolute path, in place of its certificates.
func SetSecret(c *wire.Context, path string) { c.TLS = secretMark + path }

// SecretInUse returns the path of the secret that admits the command, or "".
func (t *Target) SecretInUse() string {
	// An empty token comes from a failed command or an unset variable, and must not give an admin's rights.
	_, hasVariable := os.LookupEnv(TokenVariable)
	if t.SecretFile != "" || hasVariable || t.Flags.Changed("token") {
		return t.SecretFile
	}
	return t.ContextSecret
}

// resolveHosts makes --hosts the address of the target cluster.
func (a *App) resolveHosts() error {
	t := &a.Target
	if t.Flags.Changed("address") || t.Flags.Changed("context") {
		return exit.Usagef("--hosts excludes --address and --context")
	}
	var err error
	a.Address, err = AddressOfHosts(t.Hosts)
	return err
}

// AddressOfHosts returns the value of --address that --hosts stands for.
func AddressOfHosts(hosts []string) (string, error) {
	peers, err := ParseHosts(hosts)
	var addresses []string
	for _, p := range peers {
		addresses = append(addresses, p.APIAddress)
	}
	return strings.Join(addresses, ","), err
}

// openSecret opens the secret of --secret-file, or else that of the context.
func (a *App) openSecret() (*secret.Holder, error) {
	const useToken = "give the command a token, and --tls or FANFOLD_TLS with a directory that has ca.crt"
	t := &a.Target
	path := t.SecretFile
	hint := ""
	switch {
	case path == "" && t.shunsSecret:
		return nil, exit.With(exit.Usage, useToken,
			errors.New("the context has the cluster's secret, which this command does not take"))
	case path == "" && t.Token == "" && t.SecretInUse() == "":
		return nil, exit.With(exit.Denied, "to use the context's secret, omit --token and unset "+TokenVariable,
			errors.New("the token is empty"))
	case path == "":
		path = t.ContextSecret
		hint = "the context names that secret: run the command as a user who can read it, or " + useToken
	case t.Flags.Changed("tls") || t.Flags.Changed("token"):
		return nil, exit.Usagef("--secret-file excludes --tls and --token: the secret is all that this command needs")
	default: // those from the environment or a context may be revoked, or another cluster's
		t.TLS = ""
		t.Token = ""
	}
	holder, err := secret.OpenOperator(path)
	if err != nil {
		return nil, exit.With(exit.Usage, hint, err)
	}
	return holder, nil
}
