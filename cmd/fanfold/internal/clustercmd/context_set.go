package clustercmd

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

func contextSetCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "set NAME --address HOST:PORT[,HOST:PORT...] [--tls DIR] [--token TOKEN]",
		Short: "Create or update a context; the first one becomes current",
		Example: cli.Examples(
			"fanfold context set prod --hosts a,b,c --secret-file /etc/fanfold/secret",
			"fanfold context set prod --address 10.0.0.1:7400,10.0.0.2:7400 --tls certs/alice",
		),
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Creates a context, or changes the given settings of one. --hosts can replace --address, and\n" +
			"--secret-file can replace --tls and --token; only the secret's path is stored. --tls '', --token ''\n" +
			"and --secret-file '' clear those settings. The first context becomes the current one.",
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := wire.ReadContexts()
			if err != nil {
				return err
			}
			saved := file.Contexts[args[0]]
			if err := setCredentials(&saved, &a.Target); err != nil {
				return err
			}
			if err := setAddress(&saved, a); err != nil {
				return err
			}
			file.Contexts[args[0]] = saved
			if len(file.Contexts) == 1 {
				file.Current = args[0]
			}
			err = writeContexts(file)
			return a.Done(err, "context %s saved; commands go to %s", args[0], currentTarget(file))
		},
	}
}

// setCredentials applies --token, --tls and --secret-file.
func setCredentials(saved *wire.Context, t *cli.Target) (err error) {
	given := t.Flags.Changed
	if t.SecretFile != "" && t.TLS != "" {
		return exit.Usagef("--secret-file excludes --tls")
	}
	if given("token") {
		saved.Token = t.Token
	}
	// The two settings share a field, but an empty flag clears only its own.
	_, hadSecret := cli.SecretOf(*saved)
	if hadSecret && given(cli.SecretFlag) {
		saved.TLS = ""
	}
	if t.TLS != "" || (given("tls") && !hadSecret) {
		if saved.TLS, err = certificateDir(t.TLS); err != nil {
			return err
		}
	}
	if t.SecretFile != "" {
		path, err := secretPath(t.SecretFile)
		if err != nil {
			return err
		}
		cli.SetSecret(saved, path)
	}
	// The token would always win. Dropping it here would lose one that cannot be shown again.
	if _, hasSecret := cli.SecretOf(*saved); hasSecret && saved.Token != "" {
		return exit.Usagef("a context has either a secret or a token: use a context with another name, " +
			"or clear one of them with --token '' or --secret-file ''")
	}
	return nil
}

// setAddress applies --address or --hosts, and checks that the addresses suit the credentials.
func setAddress(saved *wire.Context, a *cli.App) (err error) {
	given := a.Target.Flags.Changed
	switch {
	case given("address") && given(cli.HostsFlag):
		return exit.Usagef("--hosts excludes --address")
	case given("address"):
		saved.Address = a.Address
	case given(cli.HostsFlag) && saved.TLS == "": // such nodes speak only TLS
		return exit.Usagef("--hosts requires --secret-file, or else --tls with a directory that has ca.crt")
	case given(cli.HostsFlag):
		if saved.Address, err = cli.AddressOfHosts(a.Target.Hosts); err != nil {
			return err
		}
	}
	addresses := apiclient.Addresses(saved.Address)
	if len(addresses) == 0 {
		return exit.Usagef("--address is required: give the host:port of one or more nodes, or --hosts")
	}
	baseURL := wire.BaseURL
	if saved.TLS != "" {
		baseURL = wire.SecureURL
	}
	for _, address := range addresses {
		if _, err := baseURL(address); err != nil {
			return exit.With(exit.Usage, "", err)
		}
	}
	return nil
}

// certificateDir checks that dir contains certificates, and returns its absolute path. It returns
// "" for "".
func certificateDir(dir string) (string, error) {
	if dir == "" {
		return "", nil
	}
	if _, err := certs.Open(dir); err != nil {
		return "", exit.With(exit.Usage, "", err)
	}
	return filepath.Abs(dir)
}

// secretPath checks that a file has a secret, and returns its absolute path.
func secretPath(path string) (string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return "", exit.Usagef("%s is not a regular file, and a context stores only the secret's path", path)
	}
	if _, err := secret.Read(path); err != nil {
		return "", exit.With(exit.Usage, "", err)
	}
	return filepath.Abs(path)
}
