package clustercmd

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func contextCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("context", "Manage contexts: named connection settings for clusters", contextListCmd(a),
		contextSetCmd(a), contextUseCmd(a), contextDeleteCmd(a))
	cmd.Example = cli.Examples(
		"fanfold context set prod --address 10.0.0.1:7400",
		"fanfold context use prod",
	)
	return cmd
}

type contextRow struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	Address string `json:"address"`
	TLS     string `json:"tls,omitempty"`
}

func contextListCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List contexts; * marks the current one",
		Example: cli.Examples("fanfold context list"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			file, err := wire.ReadContexts()
			if err != nil {
				return err
			}
			rows := []contextRow{}
			for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
				c := file.Contexts[name]
				rows = append(rows, contextRow{name, name == file.Current, c.Address, c.TLS})
			}
			return a.Printer().Value(rows, func(table *output.Rows) {
				table.Add("", "NAME", "ADDRESS", "TLS")
				for _, r := range rows {
					mark := ""
					if r.Current {
						mark = "*"
					}
					table.Add(mark, r.Name, r.Address, output.Dash(r.TLS))
				}
			})
		},
	}
}

func currentTarget(file wire.ContextFile) string {
	if file.Current == "" {
		return cli.DefaultAddress
	}
	return fmt.Sprintf("%s (%s)", file.Current, file.Contexts[file.Current].Address)
}

func contextUseCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "use NAME",
		Short:   "Set the current context",
		Example: cli.Examples("fanfold context use prod"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := contextsWith(args[0])
			if err != nil {
				return err
			}
			file.Current = args[0]
			return a.Done(writeContexts(file), "commands go to %s", currentTarget(file))
		},
	}
}

func contextDeleteCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete a context, without affecting its cluster",
		Example: cli.Examples("fanfold context delete staging"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := contextsWith(args[0])
			if err != nil {
				return err
			}
			delete(file.Contexts, args[0])
			if file.Current == args[0] {
				file.Current = ""
			}
			return a.Done(writeContexts(file), "context %s deleted; commands go to %s", args[0], currentTarget(file))
		},
	}
}

// contextsWith reads the contexts file, which must have the named context.
func contextsWith(name string) (wire.ContextFile, error) {
	file, err := wire.ReadContexts()
	if err != nil {
		return file, err
	}
	_, err = file.Get(name)
	return file, exit.With(exit.NotFound, "", err)
}

// writeContexts replaces the contexts file atomically.
func writeContexts(file wire.ContextFile) error {
	path, err := wire.ContextsPath()
	if err != nil {
		return err
	}
	content, err := file.Encode()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(path, ".contexts-*", content, 0o600)
}
