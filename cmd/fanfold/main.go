// Command fanfold runs the nodes of a Fanfold cluster, and is the client that inspects and manages
// one. It also contains the development cluster, the demo and the benchmarks.
//
// This package assembles the command tree. Each section of --help is an internal package: runcmd,
// jobcmd, queuecmd, clustercmd and benchcmd. They share internal/cli, and do not import each other.
// docs/reference/commands.md is generated from the commands.
//
// The tests of all commands are here, in one test binary, because each binary that links the server
// is slow to build. Most are the scripts in testdata.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/benchcmd"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/clustercmd"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/jobcmd"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/proctuning"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/queuecmd"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/runcmd"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "server" {
		proctuning.Reexec() // before signal handling starts, because exec would lose a pending signal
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
	cli.RejectMissingValues(root, args)
	errOut = root.ErrOrStderr() // escapes control characters
	err := root.ExecuteContext(ctx)
	if err == nil {
		return int(exit.OK)
	}
	code, hint := exit.Of(err)
	if code != exit.Interrupted || !errors.Is(err, context.Canceled) {
		fmt.Fprintln(errOut, "fanfold:", output.Indented(err.Error()))
	}
	if code == exit.Usage && hint == "" {
		hint = "see `fanfold --help`, or add --help to any command"
	}
	if hint != "" {
		fmt.Fprintln(errOut, "next:", hint)
	}
	return int(code)
}

// newRoot returns the command tree. Its groups are the sections of --help and of the command
// reference.
func newRoot(in io.Reader, out, errOut io.Writer) *cobra.Command {
	a := cli.New(buildVersion(), in, out, errOut)
	root := cli.Group("fanfold", "Fanfold is a durable workflow engine and task queue in one binary",
		versionCmd(a), exitCodesCmd(a))
	root.Example = cli.Examples(
		"# Start a local cluster, and open its dashboard in your browser.",
		"fanfold dev --open",
		"# In a second terminal, run any program as a worker.",
		"fanfold worker exec --task shout -- tr a-z A-Z",
		"# In a third, submit a job and wait for its result.",
		`fanfold submit --task shout -i '"hello"' --wait`,
	)
	addSection(root, "Run", runcmd.Commands(a))
	addSection(root, "Jobs", jobcmd.Commands(a))
	addSection(root, "Queues and schedules", queuecmd.Commands(a))
	addSection(root, "Cluster", clustercmd.Commands(a))
	addSection(root, "Testing", benchcmd.Commands(a))
	a.Install(root)
	root.SetUsageTemplate(usageTemplate)
	root.Version = versionText()
	root.SetVersionTemplate("{{.Version}}\n")
	return root
}

func exitCodesCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "exit-codes",
		Short:   "List the exit codes",
		Example: cli.Examples("fanfold exit-codes"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return a.Printer().Value(exit.Codes, func(rows *output.Rows) {
				for _, code := range exit.Codes {
					rows.Add(int(code.Code), code.Meaning)
				}
			})
		},
	}
}
