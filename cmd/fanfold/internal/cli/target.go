package cli

import (
	"cmp"
	"os"

	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// DefaultAddress is the API address used when none is configured.
const DefaultAddress = "127.0.0.1:7400"

// TokenVariable is the environment variable with the API token of a client or of a joining node.
const TokenVariable = "FANFOLD_TOKEN"

// WorkerTokenVariable is the environment variable with the API token of a worker.
const WorkerTokenVariable = "FANFOLD_WORKER_TOKEN"

// Target is the cluster that a command addresses. It comes from --address and --tls, --hosts and
// --secret-file, --context, the environment or the contexts file.
type Target struct {
	Flags      *pflag.FlagSet
	context    string
	TLS        string // certificate directory
	Token      string
	Hosts      []string
	SecretFile string
	// ContextSecret is the path of the context's secret, or "" if TLS or SecretFile is set. Unlike
	// SecretFile, it is never the key of a backup, and a token takes precedence over it.
	ContextSecret string
	shunsSecret   bool // the command is one of commandsWithoutSecret
	resolved      bool // resolve has succeeded
	Configured    bool // the address was configured, and is not the built-in default
}

func (a *App) addTargetFlags(flags *pflag.FlagSet) {
	a.Target.Flags = flags
	flags.StringVar(&a.Address, "address", os.Getenv("FANFOLD_ADDR"),
		"comma-separated API addresses of the nodes; defaults to FANFOLD_ADDR, the current context, or "+DefaultAddress)
	flags.StringVar(&a.Target.TLS, "tls", "",
		"directory of client certificates (see fanfold tls init); defaults to FANFOLD_TLS")
	flags.StringVar(&a.Target.Token, "token", "",
		"API token; prefer FANFOLD_TOKEN, which other users of this machine cannot see")
	flags.StringVar(&a.Target.context, "context", "", "context to use (see fanfold context); defaults to FANFOLD_CONTEXT")
	flags.StringSliceVar(&a.Target.Hosts, HostsFlag, nil, "host names of the nodes, in place of --address")
	flags.StringVar(&a.Target.SecretFile, SecretFlag, "",
		"file with the cluster's secret, in place of --tls and --token; also the key of backups")
}

// resolve determines the node addresses and credentials. An explicit address bypasses the contexts,
// so that it is never combined with another cluster's credentials.
func (a *App) resolve() error {
	t := &a.Target
	if t.resolved {
		return nil
	}
	chosen := t.Flags.Changed("address")
	if chosen && t.Flags.Changed("context") {
		return exit.Usagef("--address and --context are mutually exclusive")
	}
	if len(t.Hosts) > 0 {
		if err := a.resolveHosts(); err != nil {
			return err
		}
		chosen = true
	}
	if !t.Flags.Changed("tls") {
		t.TLS = os.Getenv("FANFOLD_TLS")
	}
	if !t.Flags.Changed("token") {
		t.Token = os.Getenv(TokenVariable)
	}
	name := t.context
	if name == "" && !chosen && a.Address == "" {
		name = os.Getenv("FANFOLD_CONTEXT")
	}
	if name != "" || (a.Address == "" && !chosen) {
		file, err := wire.ReadContexts()
		if err != nil {
			return exit.With(exit.Usage, "", err)
		}
		name = cmp.Or(name, file.Current)
		if name != "" {
			saved, err := file.Get(name)
			if err != nil {
				return exit.With(exit.Usage, "list contexts with `fanfold context list`", err)
			}
			a.Address = saved.Address
			t.takeCredentials(saved)
		}
	}
	t.Configured = a.Address != "" || chosen
	if !t.Configured {
		a.Address = DefaultAddress
	}
	t.resolved = true
	return nil
}

// takeCredentials fills in from a context what the flags and the environment have not given.
func (t *Target) takeCredentials(saved wire.Context) {
	t.Token = cmp.Or(t.Token, saved.Token)
	path, hasSecret := SecretOf(saved)
	if !hasSecret {
		t.TLS = cmp.Or(t.TLS, saved.TLS)
	} else if t.TLS == "" && t.SecretFile == "" {
		t.ContextSecret = path
	}
}

// Client returns a client of the target cluster.
func (a *App) Client() (*apiclient.Client, error) {
	if a.nodes != nil { // --watch reuses one connection
		return a.nodes, nil
	}
	if err := a.resolve(); err != nil {
		return nil, err
	}
	addresses := apiclient.Addresses(a.Address)
	if len(addresses) == 0 {
		return nil, exit.Usagef("--address is empty: give the host:port of a node")
	}
	baseURL, folder := wire.BaseURL, (*certs.Folder)(nil)
	var holder *secret.Holder
	var err error
	switch {
	case a.Target.SecretFile != "" || a.Target.ContextSecret != "":
		if holder, err = a.openSecret(); err != nil {
			return nil, err
		}
		baseURL = wire.SecureURL
	case a.Target.TLS != "":
		if folder, err = certs.Open(a.Target.TLS); err != nil {
			return nil, exit.With(exit.Usage, "check the certificate directory in --tls, FANFOLD_TLS or the context", err)
		}
		baseURL = wire.SecureURL
	case len(a.Target.Hosts) > 0:
		return nil, exit.Usagef("--hosts requires --secret-file, or else a token and --tls with a directory that has ca.crt")
	}
	for _, address := range addresses {
		if _, err := baseURL(address); err != nil {
			return nil, exit.With(exit.Usage, "check the node addresses in --address or FANFOLD_ADDR", err)
		}
	}
	switch {
	case holder == nil:
		a.nodes = apiclient.NewSecure(addresses, folder, a.Target.Token)
	case a.Target.SecretInUse() != "":
		a.nodes = apiclient.NewOperator(addresses, holder)
	default:
		a.nodes = apiclient.NewGuest(addresses, holder, a.Target.Token)
	}
	return a.nodes, nil
}

// ClientConfig returns the configuration of an SDK client for the target cluster.
func (a *App) ClientConfig() (sdk.ClientConfig, error) {
	if _, err := a.Client(); err != nil { // validates the addresses
		return sdk.ClientConfig{}, err
	}
	return sdk.ClientConfig{
		Addresses: apiclient.Addresses(a.Address), Certificates: a.Target.TLS, Token: a.Target.Token,
		WorkerToken: os.Getenv(WorkerTokenVariable),
	}, nil
}
