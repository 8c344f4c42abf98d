package clustercmd

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const defaultValidity = 365 * 24 * time.Hour

func tlsCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("tls", "Manage mutual TLS certificates for nodes and clients", tlsInitCmd(a), tlsAddCmd(a),
		tlsRenewCmd(a), tlsRotateCmd(a), tlsListCmd(a))
	cmd.Example = cli.Examples("fanfold tls init certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3")
	return cmd
}

func tlsInitCmd(a *cli.App) *cobra.Command {
	var clients []string
	var validity time.Duration
	cmd := &cobra.Command{
		Use:   "init DIR NODE=HOST[,HOST...]...",
		Short: "Create a CA and certificates for nodes and clients",
		Long: `Creates a certificate authority in DIR, and a subdirectory for each node and client to pass to
--tls. HOST is a DNS name or IP address that clients use to reach the node; localhost is always
added. Keep ca.key private: no node needs it.`,
		Example: cli.Examples("fanfold tls init certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,n3.example.com --client alice,ci"),
		Args:    cli.Args(cobra.MinimumNArgs(2)),
		RunE: func(_ *cobra.Command, args []string) error {
			members, err := parseMembers(args[1:], clients)
			if err != nil {
				return err
			}
			ca, err := authority.Create(args[0], members...)
			if err != nil {
				return exit.With(exit.Conflict, "", err)
			}
			if err := issueCertificates(a, ca, members, validity); err != nil {
				return err
			}
			fmt.Fprintf(a.Err, "copy each directory to its machine; nodes load it with --tls, and clients with --tls, "+
				"FANFOLD_TLS or `fanfold context set`\n"+
				"keep %s private\n", filepath.Join(args[0], "ca.key"))
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&clients, "client", []string{"client"}, "names of the clients to issue certificates for")
	validityFlag(cmd, &validity)
	return cmd
}

func validityFlag(cmd *cobra.Command, to *time.Duration) {
	userinput.PositiveDurationVar(cmd.Flags(), to, "lives", defaultValidity, "omit the flag for the default",
		"certificate validity period")
}

func tlsAddCmd(a *cli.App) *cobra.Command {
	var clients []string
	var validity time.Duration
	cmd := &cobra.Command{
		Use:     "add DIR [NODE=HOST[,HOST...]]...",
		Short:   "Issue certificates for more nodes, clients or hosts",
		Example: cli.Examples("fanfold tls add certs n4=10.0.0.4 --client bob"),
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			members, err := parseMembers(args[1:], clients)
			if err != nil {
				return err
			}
			if len(members) == 0 {
				return exit.Usagef("give a node, such as n4=10.0.0.4, or a client with --client")
			}
			ca, err := authority.Open(args[0])
			if err != nil {
				return err
			}
			if err := ca.CheckFiles(members...); err != nil {
				return authorityError(err)
			}
			return issueCertificates(a, ca, members, validity)
		},
	}
	cmd.Flags().StringSliceVar(&clients, "client", nil, "names of the clients to issue certificates for")
	validityFlag(cmd, &validity)
	return cmd
}

func tlsRenewCmd(a *cli.App) *cobra.Command {
	var validity time.Duration
	cmd := &cobra.Command{
		Use:     "renew DIR",
		Short:   "Renew all certificates with the same CA",
		Example: cli.Examples("fanfold tls renew certs --lives 90d"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			ca, err := authority.Open(args[0])
			if err != nil {
				return err
			}
			members, err := ca.Renew(validity)
			if err != nil {
				return authorityError(err)
			}
			fmt.Fprintln(a.Err, "copy each directory to its machine; running processes reload it within two seconds")
			return printMembers(a, args[0], members)
		},
	}
	validityFlag(cmd, &validity)
	return cmd
}

func tlsRotateCmd(a *cli.App) *cobra.Command {
	var validity time.Duration
	cmd := &cobra.Command{
		Use:   "rotate DIR",
		Short: "Rotate the CA without downtime, one of three steps at a time",
		Long: `Replaces the CA of a running cluster in three steps: trust the new CA alongside the old one;
reissue all certificates with the new CA; stop trusting the old CA, which closes the connections
that relied on it. After each step, copy the directories to their machines and run the command
again.`,
		Example: cli.Examples("fanfold tls rotate certs"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			ca, err := authority.Open(args[0])
			if err != nil {
				return err
			}
			step, err := ca.Rotate(validity)
			if err != nil {
				return authorityError(err)
			}
			says := map[authority.Step]string{
				authority.Trusted: "step 1 of 3: the new CA is trusted alongside the old one. Copy all directories to " +
					"their machines, then run this command again",
				authority.Signed: "step 2 of 3: all certificates are issued by the new CA. Copy all directories to their " +
					"machines, then run this command again",
				authority.Replaced: "step 3 of 3: the old CA is no longer trusted. Copy all directories to their machines; " +
					"connections that relied on it will close",
			}
			fmt.Fprintln(a.Err, says[step])
			return nil
		},
	}
	validityFlag(cmd, &validity)
	return cmd
}

func tlsListCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list DIR",
		Short:   "List a CA's certificates and their expiry dates",
		Example: cli.Examples("fanfold tls list certs"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			ca, err := authority.Open(args[0])
			if err != nil {
				return err
			}
			members, err := ca.Members()
			if err != nil {
				return err
			}
			return printMembers(a, args[0], members)
		},
	}
}

// authorityError gives a refusal to overwrite a file the exit code of a conflict.
func authorityError(err error) error {
	if errors.Is(err, authority.ErrForeign) {
		return exit.With(exit.Conflict, "", err)
	}
	return err
}

// issueCertificates issues a certificate to each member, and lists them.
func issueCertificates(a *cli.App, ca *authority.Authority, members []authority.Member, validity time.Duration) error {
	var dir string
	for i := range members {
		made, err := ca.Issue(members[i], validity)
		if err != nil {
			return exit.With(exit.Usage, "", err)
		}
		dir = filepath.Dir(made)
		members[i].Expires = time.Now().Add(validity)
	}
	return printMembers(a, dir, members)
}

type memberRow struct {
	Name    string    `json:"name"`
	Role    string    `json:"role"`
	Hosts   []string  `json:"hosts,omitempty"`
	Expires time.Time `json:"expires"`
	Folder  string    `json:"folder"`
}

func printMembers(a *cli.App, dir string, members []authority.Member) error {
	rows := []memberRow{}
	for _, m := range members {
		rows = append(rows,
			memberRow{m.Name, m.Role, m.Hosts, m.Expires.UTC().Truncate(time.Second), filepath.Join(dir, m.Name)})
	}
	return a.Printer().Value(rows, func(table *output.Rows) {
		table.Add("DIRECTORY", "ROLE", "NAME", "HOSTS", "EXPIRES")
		for _, r := range rows {
			table.Add(r.Folder, r.Role, r.Name, output.Dash(strings.Join(r.Hosts, ",")), r.Expires.Format(time.DateOnly))
		}
	})
}

// parseMembers parses nodes, such as n1=10.0.0.1,n1.example.com, and client names.
func parseMembers(nodes, clients []string) (all []authority.Member, err error) {
	for _, text := range nodes {
		name, list, ok := strings.Cut(text, "=")
		hosts := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
		if !ok || name == "" || len(hosts) == 0 {
			return nil, exit.Usagef("invalid node %q: expected NAME=HOST or NAME=HOST,HOST", text)
		}
		for _, host := range hosts {
			if strings.ContainsAny(host, "/: ") && strings.Count(host, ":") < 2 {
				return nil, exit.Usagef("invalid node %q: %q is not a host name or IP address; omit the port", text, host)
			}
		}
		for _, local := range []string{"localhost", "127.0.0.1"} {
			if !slices.Contains(hosts, local) {
				hosts = append(hosts, local)
			}
		}
		all = append(all, authority.Member{Role: certs.Node, Name: name, Hosts: hosts})
	}
	for _, name := range clients {
		all = append(all, authority.Member{Role: certs.Client, Name: name})
	}
	seen := map[string]bool{}
	for _, m := range all {
		if seen[m.Name] {
			return nil, exit.Usagef("duplicate name %q: each node and client needs its own name", m.Name)
		}
		seen[m.Name] = true
	}
	return all, nil
}
