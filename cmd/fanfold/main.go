// Command fanfold runs the nodes of a Fanfold cluster and is the client that inspects and manages
// one. It also contains the development cluster, the demo and the benchmarks. Each subcommand has
// its own file; docs/reference/commands.md is generated from them.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "server" {
		startOver() // before signal handling starts, because exec would lose a pending signal
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	go func() {
		<-ctx.Done()
		stop() // a second signal ends the process at once
	}()
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run executes one command line and returns the exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	root := newRoot(in, out, errOut)
	root.SetArgs(args)
	errOut = root.ErrOrStderr() // escapes control characters
	err := root.ExecuteContext(ctx)
	if err == nil {
		return int(exit.OK)
	}
	code, hint := exit.Of(err)
	if code != exit.Interrupted || !errors.Is(err, context.Canceled) {
		fmt.Fprintln(errOut, "fanfold:", err)
	}
	if code == exit.Usage && hint == "" {
		hint = "see `fanfold --help`, or add --help to any command"
	}
	if hint != "" {
		fmt.Fprintln(errOut, "next:", hint)
	}
	return int(code)
}

// App holds what all commands share: the standard streams and the global flags.
type app struct {
	Version  string // release number of this binary
	in       io.Reader
	out, err io.Writer
	address  string // comma-separated node addresses; final after Client or ClientConfig
	target   target
	format   string
	nodes    *apiclient.Client // cached by Client
	terminal io.Writer         // Err without the escaping of control characters, for progress bars
}

// DefaultAddress is the API address used when none is configured.
const defaultAddress = "127.0.0.1:7400"

// newRoot returns the command tree. Its groups are the sections of --help and of the command
// reference.
func newRoot(in io.Reader, out, errOut io.Writer) *cobra.Command {
	a := newApp(buildVersion(), in, out, errOut)
	root := group("fanfold", "Fanfold is a durable workflow engine and task queue in one binary", a.version(), a.exitCodes())
	addSection(root, "Run", runCommands(a))
	addSection(root, "Jobs", jobCommands(a))
	addSection(root, "Queues and schedules", queueCommands(a))
	addSection(root, "Cluster", clusterCommands(a))
	addSection(root, "Testing", benchCommands(a))
	a.install(root)
	addExamples(root)
	root.SetUsageTemplate(usageTemplate)
	root.Version = versionText()
	root.SetVersionTemplate("{{.Version}}\n")
	return root
}

// Commands returns the top-level commands of this package.
func runCommands(a *app) []*cobra.Command {
	return []*cobra.Command{a.dev(), a.server(), a.worker(), a.mapFiles(), a.mapReduce(), a.config()}
}

// Commands returns the top-level commands of this package.
func jobCommands(a *app) []*cobra.Command {
	return []*cobra.Command{a.submit(), a.job(), a.explain(), a.dead(), a.signal(), a.batch(), a.workflow()}
}

// Commands returns the top-level commands of this package.
func queueCommands(a *app) []*cobra.Command {
	return []*cobra.Command{a.queue(), a.limit(), a.schedule(), a.webhook()}
}

// Commands returns the top-level commands of this package.
func clusterCommands(a *app) []*cobra.Command {
	return []*cobra.Command{
		a.cluster(), a.top(), a.doctor(), a.backup(), a.restore(), a.namespace(),
		a.token(), a.tls(), a.audit(), a.context(), a.debug(),
	}
}

// Commands returns the top-level commands of this package.
func benchCommands(a *app) []*cobra.Command {
	return []*cobra.Command{a.bench(), chaosCmd()}
}

// New returns an App with the given release number and standard streams.
func newApp(version string, in io.Reader, out, errOut io.Writer) *app {
	return &app{Version: version, in: in, out: out, err: output.PlainWriter(errOut), terminal: errOut}
}

// Install connects a complete command tree to the App. It sets the streams, and adds the global
// flags, aliases, --watch and completions.
func (a *app) install(root *cobra.Command) {
	root.SetOut(a.out)
	root.SetErr(a.err)
	alias(root)
	a.watching(root)
	a.completeFlags(root)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exit.With(exit.Usage, "", err) })
	a.targetFlags(root.PersistentFlags())
	root.PersistentFlags().StringVarP(&a.format, "output", "o", string(output.Table), output.Usage)
	var formats []cobra.Completion
	for _, f := range output.Formats {
		formats = append(formats, string(f))
	}
	// This fails only if the flag already has a completion.
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	root.PersistentPreRunE = func(*cobra.Command, []string) error { return output.Format(a.format).Check() }
}

// Group returns a command that only has subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	parent := &cobra.Command{Use: use, Short: short, RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknown(cmd, args[0])
		}
		return cmd.Help()
	}, Args: cobra.ArbitraryArgs}
	parent.AddCommand(commands...)
	return parent
}

// Args wraps check so that wrong arguments are a usage error that shows the command's syntax.
func arguments(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return exit.With(exit.Usage, "usage: "+cmd.UseLine(), err)
		}
		return nil
	}
}

// Required returns a usage error if any of the named flags is empty.
func required(cmd *cobra.Command, names ...string) error {
	var missing []string
	for _, name := range names {
		if flag := cmd.Flags().Lookup(name); flag.Value.String() == "" {
			missing = append(missing, "--"+name)
		}
	}
	if len(missing) > 0 {
		return exit.With(exit.Usage, "usage: "+cmd.UseLine(), fmt.Errorf("%s must be given", strings.Join(missing, " and ")))
	}
	return nil
}

// Printer returns a printer for the format selected by -o.
func (a *app) printer() output.Printer {
	return output.Printer{Out: a.out, Format: output.Format(a.format)}
}
