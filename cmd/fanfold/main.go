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
		startOver() // before a signal could get lost by it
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
	terminal := errOut
	errOut = output.PlainWriter(errOut)
	a := &app{in: in, out: out, err: errOut, terminal: terminal}
	root := a.root()
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errOut)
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

// app is what the sub-commands share: the streams and the global flags.
type app struct {
	in       io.Reader
	out, err io.Writer
	address  string // of the nodes; see resolve
	target   target
	format   string
	nodes    *apiclient.Client // made by client
	terminal io.Writer         // err as it is, for bars: they move the cursor
}

// defaultAddress is where a node's API is unless told otherwise.
const defaultAddress = "127.0.0.1:7400"

func (a *app) root() *cobra.Command {
	root := group("fanfold", "Fanfold is a durable workflow engine and task queue in one binary", a.dev(), a.server(), a.submit(),
		a.job(), a.workflow(), a.dead(), a.worker(), a.batch(), a.queue(), a.limit(), a.token(), a.cluster(), a.bench(), a.chaos(), a.debug(), a.version(), a.exitCodes(),
		a.webhook(),
		a.explain(),
		a.top(),
		a.schedule(), a.signal(),
		a.context(),
		a.tls(),
		a.mapFiles(), a.mapReduce(),
		a.backup(),
		a.audit(),
		a.namespace(),
		a.restore(),
		a.config(),
		a.doctor(),
	)
	alias(root)
	describe(root)
	a.watching(root)
	a.completeFlags(root)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.Version = versionText()
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exit.With(exit.Usage, "", err) })
	a.targetFlags(root.PersistentFlags())
	root.PersistentFlags().StringVarP(&a.format, "output", "o", string(output.Table), output.Usage)
	var formats []cobra.Completion
	for _, f := range output.Formats {
		formats = append(formats, string(f))
	}
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) // the flag has no other
	root.PersistentPreRunE = func(*cobra.Command, []string) error { return output.Format(a.format).Check() }
	return root
}

// group makes a command that only has sub-commands.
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

// arguments makes a wrong number of arguments an error of usage that shows the right form.
func arguments(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return exit.With(exit.Usage, "usage: "+cmd.UseLine(), err)
		}
		return nil
	}
}

// required reports flags that must be given and are not.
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

// printer prints data in the format that -o chose.
func (a *app) printer() output.Printer {
	return output.Printer{Out: a.out, Format: output.Format(a.format)}
}
