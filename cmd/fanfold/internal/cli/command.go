package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// Group returns a command that only has subcommands.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	parent := &cobra.Command{Use: use, Short: short, RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknownCommand(cmd, args[0])
		}
		return cmd.Help()
	}, Args: cobra.ArbitraryArgs}
	parent.AddCommand(commands...)
	return parent
}

// Examples formats command lines for a command's Example field, which --help and the command
// reference show. Every command needs one, and TestHelp_EveryCommandHasAValidExample parses them.
func Examples(lines ...string) string { return "  " + strings.Join(lines, "\n  ") }

// Keys of the annotations that relate a command to the dashboard. Without one,
// TestDashboard_HasAControlForEachVerb expects a command such as `job pause` to have the action
// "job.pause".
const (
	ControlKey   = "dashboard-control"
	NoControlKey = "no-dashboard-control"
)

// DashboardControl returns the annotations of a command whose counterpart in the dashboard is not
// named after it. The control is an action, such as "job.delete", or a page, such as "page jobs".
func DashboardControl(control string) map[string]string {
	return map[string]string{ControlKey: control}
}

// NoDashboardControl returns the annotations of a command that has no counterpart in the dashboard.
func NoDashboardControl(reason string) map[string]string {
	return map[string]string{NoControlKey: reason}
}

// Args wraps check so that wrong arguments are a usage error that shows the command's syntax.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return exit.With(exit.Usage, "usage: "+cmd.UseLine(), err)
		}
		return nil
	}
}

// Required returns a usage error if any of the named flags is empty.
func Required(cmd *cobra.Command, names ...string) error {
	var missing []string
	for _, name := range names {
		if flag := cmd.Flags().Lookup(name); flag.Value.String() == "" {
			missing = append(missing, "--"+name)
		}
	}
	if len(missing) > 0 {
		return exit.With(exit.Usage, "usage: "+cmd.UseLine(),
			fmt.Errorf("%s must be given", strings.Join(missing, " and ")))
	}
	return nil
}

// NamespaceFlag defines --namespace on cmd.
func NamespaceFlag(cmd *cobra.Command, to *string) {
	cmd.Flags().StringVar(to, "namespace", "", `namespace (default "default")`)
}

// NameAction runs a command on one object, given its namespace and its ID or name.
type NameAction = func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error

// OnName returns a command with --namespace whose one argument is the ID or name of an object.
func (a *App) OnName(use, short string, complete Completion, do NameAction) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  Args(cobra.ExactArgs(1)),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, args []string) error {
			return do(cmd, client, namespace, args[0])
		}),
		ValidArgsFunction: complete,
	}
	NamespaceFlag(cmd, &namespace)
	return cmd
}

// commandAliases are the names that users of kubectl, docker and git expect.
var commandAliases = map[string][]string{
	"list":   {"ls"},
	"show":   {"get", "describe"},
	"delete": {"rm"},
	"remove": {"rm"},
}

// addAliases gives the descendants of cmd their aliases, unless a sibling has that name. Top-level
// groups also get their plural.
func addAliases(cmd *cobra.Command) {
	taken := map[string]bool{}
	for _, c := range cmd.Commands() {
		taken[c.Name()] = true
	}
	for _, c := range cmd.Commands() {
		names := slices.Clone(commandAliases[c.Name()])
		if c.HasSubCommands() && !strings.HasSuffix(c.Name(), "s") && cmd.Parent() == nil {
			plural := c.Name() + "s"
			if strings.HasSuffix(c.Name(), "ch") {
				plural = c.Name() + "es"
			}
			names = append(names, plural)
		}
		for _, name := range names {
			if !taken[name] {
				taken[name] = true
				c.Aliases = append(c.Aliases, name)
			}
		}
		addAliases(c)
	}
}

// WithClient returns a command's RunE that passes do the client of the target cluster.
func (a *App) WithClient(
	do func(cmd *cobra.Command, client *apiclient.Client, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		client, err := a.Client()
		if err != nil {
			return err
		}
		return do(cmd, client, args)
	}
}

// Call makes a unary call to the target cluster, as apiclient.Call does.
func (a *App) Call[Req, Res any](ctx context.Context, method apiclient.Method[Req, Res], request *Req) (*Res, error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	return apiclient.Call(ctx, client, method, request)
}

// PageFlags adds --limit and --after to a command that lists items, such as "jobs".
func PageFlags(cmd *cobra.Command, items string, defaultSize uint32, size *uint32, token *string) {
	userinput.CountVar(cmd.Flags(), size, "limit", defaultSize,
		fmt.Sprint("omit the flag for the default of ", defaultSize), "maximum number of "+items+" to list")
	cmd.Flags().StringVar(token, "after", "", "page token printed by the previous call")
}

// EndWithParent adds the hidden flag with which a command's context ends when its standard input is
// closed, so that a child process does not outlive a parent that was killed. RunE must be set.
func EndWithParent(cmd *cobra.Command) {
	hasParent := cmd.Flags().Bool(child.ParentFlag, false, "exit when stdin is closed")
	_ = cmd.Flags().MarkHidden(child.ParentFlag)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *hasParent {
			ctx, cancel := child.WithParent(cmd.Context())
			defer cancel()
			cmd.SetContext(ctx)
		}
		return run(cmd, args)
	}
}
