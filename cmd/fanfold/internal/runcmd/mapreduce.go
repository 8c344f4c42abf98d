package runcmd

import (
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/filemap"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/streaming"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
)

// minSplitSize keeps a mistyped unit from creating millions of tasks.
const minSplitSize = 1000

func mapReduceCmd(a *cli.App) *cobra.Command {
	c := streaming.Config{RemoteQueue: filemap.CommandQueue}
	var splitSize, separator, timeout string
	var env []string
	cmd := &cobra.Command{
		Use:   "mapreduce --input PATTERN [--mapper COMMAND] [--reducer COMMAND] [--output DIR]",
		Short: "Run a map-reduce of commands over files, in parallel and resumably",
		Long: `Computes ` + "`cat INPUT | MAPPER | LC_ALL=C sort | REDUCER`" + ` in parallel, with the contract of Hadoop
Streaming. The mapper reads a file, or part of a large one, on stdin and prints lines. The text
before a line's first tab, or the whole line, is its key. The reducer reads the sorted lines of one
partition, which has all lines of its keys. A command that contains spaces is run by sh, and fails
if any stage of its pipeline fails.

The built-in reducer count prints each key with its number of lines, and sum with the sum of the
numbers that follow it. A line reporter:counter:GROUP,NAME,AMOUNT on stderr adds to a counter.

Only successful attempts count. After Ctrl-C, a crash or a failure, the same command line resumes.
It repeats the phases whose inputs, scripts or variables have changed. Progress is stored in an
embedded node until the work is complete, or in the cluster selected by --address, --context or the
environment.

With --remote, the workers also write the files of --output if that is a bucket.`,
		Example: cli.Examples(
			"fanfold mapreduce --input 'logs/**/*.gz' --mapper 'cut -f 3' --reducer count",
			"fanfold mapreduce --input logs --mapper ./parse.py --reducer 'uniq -c' --output counts",
		),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			hint := "quote patterns and commands, as in --input '*.log' --reducer 'uniq -c'"
			for _, name := range []string{"descending", "numeric"} {
				if cmd.Flags().Changed(name) && strings.Trim(args[0], "0123456789,") == "" {
					hint = "use --" + name + "=" + args[0]
				}
			}
			return exit.With(exit.Usage, hint, fmt.Errorf("unexpected argument %q", args[0]))
		},
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkMapReduce(cmd, &c, splitSize); err != nil {
				return err
			}
			if err := parseMapReduceOptions(cmd, &c, separator, timeout, env); err != nil {
				return exit.With(exit.Usage, "", err)
			}
			config, err := configForCommands(a)
			if err != nil {
				return err
			}
			c.Out, c.Err = a.Out, a.Err
			c.Cluster, c.Connect = selectCluster(a, config, c.Fresh)
			if a.Target.Configured {
				c.Submitted = func(id string) { fmt.Fprintln(a.Err, "submitted job", id) }
			}
			if c.Remote {
				const note = "no connected worker runs map-reduce commands: start `fanfold worker exec --allow-commands` " +
					"of this release on the machines that should run them"
				if err := checkCommandWorkers(cmd.Context(), a, streaming.MapTask, note); err != nil {
					return err
				}
			}
			return streaming.Run(cmd.Context(), c)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&c.Inputs, "input", nil,
		"input files: a quoted glob such as 'logs/**/*.gz', a directory or s3://bucket/prefix (repeatable)")
	flags.StringVar(&c.Spec.Mapper, "mapper", "", "command that maps input lines to output lines (default: pass them on)")
	flags.StringVar(&c.Spec.Reducer, "reducer", "",
		"command that reads a partition's sorted lines, or count or sum (default: pass them on)")
	flags.StringVar(&c.Spec.Combiner, "combiner", "",
		"command that shrinks each split's sorted lines before the shuffle, or count or sum")
	flags.StringVar(&c.Output, "output", "", "directory or s3://bucket/prefix for one file per partition (default: stdout)")
	userinput.CountVar(flags, &c.Spec.Partitions, "partitions", 1, "use fanfold map for a job without a reduce phase",
		"number of partitions, which are reduced in parallel, up to 256")
	userinput.CountVar(flags, &c.Spec.KeyFields, "key-fields", 1, "a key has at least one field",
		"number of fields that form the key")
	flags.StringVar(&separator, "separator", "", "character between fields (default: a tab)")
	flags.IntSliceVar(&c.Spec.Numeric, "numeric", nil,
		"order these fields as numbers, as in --numeric=2,3 (field 1 if no value is given)")
	flags.Lookup("numeric").NoOptDefVal = "1"
	flags.IntSliceVar(&c.Spec.Descending, "descending", nil,
		"order these fields from high to low, as in --descending=2 (field 1 if no value is given)")
	flags.Lookup("descending").NoOptDefVal = "1"
	flags.StringVar(&c.Compress, "compress", "", "compress the files in --output: gzip or zstd")
	flags.BoolVar(&c.AllowEmpty, "allow-empty", false, "let a result without lines replace the lines in --output")
	flags.StringVar(&c.Encoding, "encoding", "", encodingUsage)
	flags.StringVar(&timeout, "timeout", "", "fail an attempt if one process runs longer than this: seconds, or a duration such as 5m")
	flags.StringArrayVar(&env, "env", nil, envUsage)
	flags.StringArrayVar(&c.Files, "file", nil,
		"file or directory that the commands need; --remote ships it to the workers (repeatable)")
	flags.IntVar(&c.SkipLines, "skip-lines", 0, "number of header lines to drop from each input file")
	flags.StringVar(&splitSize, "split-size", "",
		"amount of input per map task, such as 64MB (default: by the size of the input)")
	flags.BoolVar(&c.Spec.CombineFiles, "combine-files", false,
		"run the mapper once for many small files, without mapreduce_map_input_file")
	jobs := pflag.NewFlagSet("", pflag.ContinueOnError)
	userinput.CountVar(jobs, &c.Parallel, "jobs", runtime.NumCPU(), "omit the flag for one task per CPU",
		"number of tasks to run concurrently (default: the number of CPUs)")
	jobs.VisitAll(func(f *pflag.Flag) { f.Shorthand = "j"; flags.AddFlag(f) })
	userinput.CountVar(flags, &c.Attempts, "attempts", 3, "use 1 for no retries", "maximum attempts per task")
	flags.BoolVar(&c.CopySlow, "copy-slow", false,
		"speculative execution: start a second copy of the last tasks if they run much longer than the rest")
	flags.BoolVar(&c.Fresh, "fresh", false, "ignore the progress of earlier runs")
	flags.BoolVar(&c.Remote, "remote", false,
		"run the commands on workers started with fanfold worker exec --allow-commands")
	return cmd
}

func checkMapReduce(cmd *cobra.Command, c *streaming.Config, splitSize string) error {
	if len(c.Inputs) == 0 {
		return exit.With(exit.Usage, "usage: "+cmd.UseLine(), errors.New("--input must be given"))
	}
	for _, pattern := range c.Inputs {
		if pattern == "" || pattern == "-" {
			return exit.Usagef("invalid --input %q: name files, because tasks cannot split standard input or read it again", pattern)
		}
	}
	// Reject empty values, which probably come from an unset shell variable.
	for _, name := range []string{"mapper", "combiner", "reducer", "output"} {
		if flag := cmd.Flags().Lookup(name); flag.Changed && strings.TrimSpace(flag.Value.String()) == "" {
			return exit.Usagef("--%s is empty: omit the flag for its default", name)
		}
	}
	if c.AllowEmpty && c.Output == "" {
		return exit.Usagef("--allow-empty requires --output")
	}
	if _, err := exportjob.Decoder(c.Encoding); err != nil {
		return exit.With(exit.Usage, "", err)
	}
	if c.SkipLines < 0 {
		return exit.Usagef("--skip-lines must not be negative")
	}
	if c.Remote && cmd.Flags().Changed("jobs") {
		return exit.Usagef("--jobs cannot be used with --remote: the workers' --slots limit the tasks")
	}
	if cmd.Flags().Changed("split-size") {
		size, err := output.ParseBytes(splitSize)
		if err != nil {
			return exit.Usagef("--split-size: %v", err)
		}
		if size < minSplitSize || size > 1e15 {
			return exit.Usagef("invalid --split-size %q: expected a size of at least 1kB, such as 64MB", splitSize)
		}
		c.SplitBytes = int64(size)
	}
	return nil
}

func parseMapReduceOptions(cmd *cobra.Command, c *streaming.Config, separator, timeout string, env []string) (err error) {
	separator = strings.ReplaceAll(separator, `\t`, "\t")
	if len(separator) == 1 {
		c.Spec.Separator = separator[0]
	} else if cmd.Flags().Changed("separator") {
		return fmt.Errorf("invalid --separator %.40q: expected one ASCII character", separator)
	}
	if cmd.Flags().Changed("timeout") {
		if c.Spec.Timeout, err = parseTimeout(timeout); err != nil {
			return fmt.Errorf("invalid --timeout %.40q: %w", timeout, err)
		}
	}
	if cmd.Flags().Changed("compress") {
		if c.Compress != "gzip" && c.Compress != "zstd" {
			return fmt.Errorf("invalid --compress %.40q: use gzip or zstd", c.Compress)
		} else if c.Output == "" {
			return fmt.Errorf("--compress requires --output; pipe standard output to %s instead", c.Compress)
		}
	}
	c.Spec.Env, err = shellanalysis.Export(env)
	return err
}
