package runcmd

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/filemap"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/data"
)

const envUsage = "variable for the commands, also with --remote: NAME=VALUE, or NAME for its value here (repeatable)"

const encodingUsage = "encoding of input text without a byte order mark, such as windows-1252 (default: keep its bytes)"

// mapCmd runs a command in parallel over files or lines.
func mapCmd(a *cli.App) *cobra.Command {
	var c filemap.Config
	var reuse data.Reuse
	var parallel parallelFlags
	var useCache bool
	var env []string
	var reuseSize, need string
	cmd := &cobra.Command{
		Use:   "map [--input PATTERN | --lines FILE] [--output DIR] -- COMMAND [ARGUMENT]... [::: VALUE... | :::: FILE...]...",
		Short: "Run a command over many files or lines, in parallel and resumably",
		Long: `Runs a command in parallel on this machine, once for each file that matches a pattern, each line
of a file (- for stdin), or each combination of the values after ::: and the lines of the files
after ::::. Progress is durable: after Ctrl-C, a crash or a reboot, the same command line resumes,
and after failures it reruns only what failed or changed. The job runs on an embedded node, or on
the cluster selected by --address, --context or the environment.

Placeholders in the arguments: {in} or {} is the input, {.} the input without its extension, {/}
its base name, {//} its directory, {/.} its base name without the extension, {#} its number and
{%} its job slot. With :::, ::::, -a or --colsep, {1}, {2.} and so on select a source or column.
Without a placeholder, the input is appended as the last argument. {out} is the file to write,
which is moved to --output when the command succeeds; without {out}, the command's stdout is
used. A single argument that contains spaces is run by sh, with the inputs quoted.

Only the stdout of successful attempts is printed. If the command exits with 75, it runs again
later. Any other nonzero code, also of a stage within a pipeline, fails the input. --attempts
retries such a failure, unless the code is 65.`,
		Example: cli.Examples(
			"fanfold map --input 'scans/*.png' --output thumbs --ext jpg -- convert {in} -resize 200 {out}",
			"ls *.log | fanfold map -j 4 -- gzip",
			"fanfold map -k --tag ./simulate {1} {2} ::: 1 2 3 ::: small large",
		),
		Args:                  cli.Args(cobra.MinimumNArgs(1)),
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.Pattern != "" && cmd.Flags().Changed("lines") {
				return exit.Usagef("--input (files) and --lines are mutually exclusive")
			}
			if err := parallel.apply(cmd.Flags(), args, &c); err != nil {
				return err
			}
			if c.Pattern == "" && len(c.Sources) == 0 && c.Lines == "-" && isTerminal(a.In) {
				return exit.Usagef("no inputs: give files with --input, values after :::, or lines with --lines or on standard input")
			}
			if c.Ext != "" && c.Output == "" {
				return exit.Usagef("--ext requires --output")
			}
			if useCache {
				size, err := output.ParseBytes(reuseSize)
				if err != nil {
					return exit.With(exit.Usage, "", fmt.Errorf("--reuse-size: %w", err))
				}
				if size == 0 {
					return exit.Usagef("--reuse-size must be positive: omit --reuse to cache nothing")
				}
				reuse.Bytes = int64(size)
				c.Reuse = &reuse
			} else if cmd.Flags().Changed("reuse-size") || cmd.Flags().Changed("reuse-age") {
				return exit.Usagef("--reuse-size and --reuse-age require --reuse")
			}
			if cmd.Flags().Changed("need") {
				if useCache {
					return exit.Usagef("--need and --reuse are mutually exclusive")
				}
				var err error
				if c.Need, err = filemap.ParseAmount(need); err != nil {
					return exit.Usagef("invalid --need %.40q: %v", need, err)
				}
			}
			config, err := configForCommands(a)
			if err != nil {
				return err
			}
			if c.Env, err = shellanalysis.Export(env); err != nil {
				return exit.With(exit.Usage, "", err)
			}
			c.In, c.Out, c.Err = a.In, a.Out, a.Err
			c.Cluster, c.Connect = selectCluster(a, config, c.Fresh)
			if c.Fresh && c.KeepFinished {
				return exit.Usagef("--fresh and --keep-finished are opposites: choose one")
			}
			if c.Remote && !c.DryRun {
				if !cmd.Flags().Changed("jobs") {
					c.Parallel = 0 // limited only by the workers' slots
				}
				const note = "no connected worker allows commands: start `fanfold worker exec --allow-commands` " +
					"on the machines that should run them"
				if err := checkCommandWorkers(cmd.Context(), a, filemap.CommandTask, note); err != nil {
					return err
				}
			}
			return filemap.Run(cmd.Context(), c)
		},
	}
	cmd.SetFlagErrorFunc(mapFlagError)
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after the command belong to the command
	flags.StringVar(&c.Pattern, "input", "",
		"input files: a quoted glob such as 'scans/**/*.png' or a directory, on disk or in a bucket")
	userinput.NonEmptyVar(flags, &c.Lines, "lines", "-", "file with one input per line; - is stdin")
	flags.StringVar(&c.Output, "output", "", "directory or s3:// prefix for the output of each input (default: stdout)")
	flags.StringVar(&c.Ext, "ext", "", "extension of the files in --output (default: the input's extension)")
	parallel.define(flags, &c)
	userinput.CountVar(flags, &c.Attempts, "attempts", 1, "use 1 for no retries", "maximum attempts per input")
	flags.BoolVar(&c.CopySlow, "copy-slow", false,
		"speculative execution: start a second copy of the last commands if they run much longer than the rest")
	flags.StringVar(&need, "need", "", "stop after this many commands have succeeded, as a count or percentage: 10, 90%")
	flags.StringVar(&c.JobLog, "joblog", "", "append a line per run to this file, in GNU parallel's joblog format")
	flags.BoolVar(&c.Fresh, "fresh", false, "ignore the progress of earlier runs and process every input")
	flags.BoolVar(&c.KeepFinished, "keep-finished", false, "keep the results of an unfinished run even if files or variables have changed")
	flags.BoolVar(&c.Remote, "remote", false,
		"run the commands on workers started with fanfold worker exec --allow-commands")
	flags.StringArrayVar(&env, "env", nil, envUsage)
	flags.BoolVar(&useCache, "reuse", false, "cache results, and reuse those of the same command and input")
	userinput.PositiveDurationVar(flags, &reuse.Age, "reuse-age", 30*24*time.Hour, "omit --reuse to cache nothing",
		"how long a cached result is kept after its last use")
	flags.StringVar(&reuseSize, "reuse-size", "10GB", "maximum total size of the cache")
	groupMapFlags(cmd)
	return cmd
}

func groupMapFlags(cmd *cobra.Command) {
	cli.GroupFlags(cmd, "Input", "input", "lines", "arg-file", "link", "colsep", "delimiter", "null",
		"encoding", "no-run-if-empty")
	cli.GroupFlags(cmd, "Output", "output", "ext", "keep-order", "tag", "joblog")
	cli.GroupFlags(cmd, "Running the commands", "jobs", "env", "remote", "copy-slow", "dry-run")
	cli.GroupFlags(cmd, "Retries and stopping early", "attempts", "timeout", "halt", "need")
	cli.GroupFlags(cmd, "Resuming and caching", "fresh", "keep-finished", "reuse", "reuse-age", "reuse-size")
}

// isTerminal reports whether the reader is a terminal.
func isTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
