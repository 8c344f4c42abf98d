package main

import (
	"cmp"
	"os"

	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/api/wire/contexts"
)

// TokenVariable is the environment variable with the API token of a client or of a joining node.
const tokenVariable = "FANFOLD_TOKEN"

// Target is the cluster that a command addresses. It comes from --address and --tls, --context, the
// environment or the contexts file.
type target struct {
	given   *pflag.FlagSet
	context string
	tls     string // certificate directory
	token   string
	found   bool // resolve has succeeded
	named   bool // the address was configured, and is not the built-in default
}

func (a *app) targetFlags(flags *pflag.FlagSet) {
	a.target.given = flags
	flags.StringVar(&a.address, "address", os.Getenv("FANFOLD_ADDR"),
		"comma-separated API addresses of the nodes; defaults to FANFOLD_ADDR, the current context, or "+defaultAddress)
	flags.StringVar(&a.target.tls, "tls", "", "directory of client certificates (see fanfold tls init); defaults to FANFOLD_TLS")
	flags.StringVar(&a.target.token, "token", "", "API token; prefer FANFOLD_TOKEN, which other users of this machine cannot see")
	flags.StringVar(&a.target.context, "context", "", "context to use (see fanfold context); defaults to FANFOLD_CONTEXT")
}

// resolve determines the node addresses and credentials. An explicit address bypasses the contexts,
// so that it is never combined with another cluster's credentials.
func (a *app) resolve() error {
	t := &a.target
	if t.found {
		return nil
	}
	chosen := t.given.Changed("address")
	if chosen && t.given.Changed("context") {
		return exit.Usagef("--address and --context are mutually exclusive")
	}
	if !t.given.Changed("tls") {
		t.tls = os.Getenv("FANFOLD_TLS")
	}
	if !t.given.Changed("token") {
		t.token = os.Getenv(tokenVariable)
	}
	name := t.context
	if name == "" && !chosen && a.address == "" {
		name = os.Getenv("FANFOLD_CONTEXT")
	}
	if name != "" || a.address == "" && !chosen {
		file, err := contexts.Read()
		if err != nil {
			return exit.With(exit.Usage, "", err)
		}
		if name == "" {
			name = file.Current
		}
		if name != "" {
			saved, err := file.Get(name)
			if err != nil {
				return exit.With(exit.Usage, "list contexts with `fanfold context list`", err)
			}
			a.address = saved.Address
			t.tls, t.token = cmp.Or(t.tls, saved.TLS), cmp.Or(t.token, saved.Token)
		}
	}
	t.named = a.address != "" || chosen
	if !t.named {
		a.address = defaultAddress
	}
	t.found = true
	return nil
}

// Client returns a client of the target cluster.
func (a *app) client() (*apiclient.Client, error) {
	if a.nodes != nil { // --watch reuses one connection
		return a.nodes, nil
	}
	if err := a.resolve(); err != nil {
		return nil, err
	}
	addresses := apiclient.Addresses(a.address)
	if len(addresses) == 0 {
		return nil, exit.Usagef("--address is empty: give the host:port of a node")
	}
	baseURL, folder := wire.BaseURL, (*certs.Folder)(nil)
	if a.target.tls != "" {
		var err error
		if folder, err = certs.Open(a.target.tls); err != nil {
			return nil, exit.With(exit.Usage, "check the certificate directory in --tls, FANFOLD_TLS or the context", err)
		}
		baseURL = wire.SecureURL
	}
	for _, address := range addresses {
		if _, err := baseURL(address); err != nil {
			return nil, exit.With(exit.Usage, "check the node addresses in --address or FANFOLD_ADDR", err)
		}
	}
	a.nodes = apiclient.NewSecure(addresses, folder, a.target.token)
	return a.nodes, nil
}

// ClientConfig returns the configuration of an SDK client for the target cluster.
func (a *app) clientConfig() (sdk.ClientConfig, error) {
	if _, err := a.client(); err != nil { // validates the addresses
		return sdk.ClientConfig{}, err
	}
	return sdk.ClientConfig{Addresses: apiclient.Addresses(a.address), Certificates: a.target.tls, Token: a.target.token}, nil
}
