package runcmd

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/filemap"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

// parallelFlags are the options that `fanfold map` shares with GNU parallel.
type parallelFlags struct {
	files                                  []string
	null                                   bool
	delimiter, colsep, jobs, timeout, halt string
}

func (p *parallelFlags) define(flags *pflag.FlagSet, c *filemap.Config) {
	flags.StringArrayVarP(&p.files, "arg-file", "a", nil,
		"file with the values of an input source, like ::::; repeat it for several sources")
	flags.BoolVar(&c.Link, "link", false,
		"pair the values of the sources instead of combining them; they must have equal lengths")
	flags.BoolVarP(&p.null, "null", "0", false, "inputs end with a NUL byte, as from find -print0")
	flags.StringVarP(&p.delimiter, "delimiter", "d", "",
		`text between inputs, instead of a newline; may contain \0, \t, \r and \n`)
	flags.StringVarP(&p.colsep, "colsep", "C", "",
		"regular expression that splits each line into the columns {1}, {2}, ...")
	flags.StringVar(&c.Encoding, "encoding", "", encodingUsage)
	flags.BoolVarP(&c.SkipEmpty, "no-run-if-empty", "r", false, "skip empty values of :::, :::: and -a")
	flags.StringVarP(&p.jobs, "jobs", "j", "",
		"number of commands to run concurrently: 4, 50% of the CPUs, +2 or -1 (default: the number of CPUs)")
	flags.BoolVarP(&c.KeepOrder, "keep-order", "k", false, "print outputs in the order of the inputs")
	flags.BoolVar(&c.Tag, "tag", false, "start each line of output with the input and a tab")
	flags.BoolVar(&c.DryRun, "dry-run", false, "print the commands without running them")
	flags.StringVar(&p.timeout, "timeout", "",
		"fail an attempt that runs longer than this: seconds, or a duration such as 5m")
	flags.StringVar(&p.halt, "halt", "",
		"stop early: now or soon, and fail=N, success=N or done=N, as in now,fail=1")
}

// apply completes c from the flags and from the arguments, which are the command and its sources.
func (p *parallelFlags) apply(flags *pflag.FlagSet, args []string, c *filemap.Config) (err error) {
	var inline []filemap.Source
	if c.Command, inline, err = filemap.SplitSources(args); err != nil {
		return err
	}
	for _, file := range p.files {
		if file == "" {
			return exit.Usagef("--arg-file must not be empty")
		}
		c.Sources = append(c.Sources, filemap.Source{File: file})
	}
	c.Sources = append(c.Sources, inline...)
	if len(c.Sources) > 0 {
		if flags.Changed("input") || flags.Changed("lines") {
			return exit.Usagef(":::, :::: and --arg-file cannot be combined with --input or --lines")
		}
		if err := checkParallelCommand(c.Command); err != nil {
			return err
		}
	}
	for _, name := range []string{"null", "delimiter", "colsep", "link", "encoding"} {
		if flags.Changed(name) && c.Pattern != "" {
			return exit.Usagef("--%s applies to lines and cannot be combined with --input", name)
		}
	}
	if p.null && flags.Changed("delimiter") {
		return exit.Usagef("--null and --delimiter are mutually exclusive")
	} else if p.null {
		c.Delimiter = "\x00"
	}
	c.Parallel = runtime.NumCPU()
	for _, f := range []struct {
		name, text string
		parse      func(string) error
	}{
		{"delimiter", p.delimiter, func(s string) error {
			c.Delimiter = strings.NewReplacer(`\0`, "\x00", `\t`, "\t", `\r`, "\r", `\n`, "\n", `\\`, `\`).Replace(s)
			return nil
		}},
		{"colsep", p.colsep, func(s string) (err error) { c.Columns, err = parseColsep(s); return err }},
		{"jobs", p.jobs,
			func(s string) (err error) { c.Parallel, err = ParseJobs(s, runtime.NumCPU(), c.Remote); return err }},
		{"timeout", p.timeout, func(s string) (err error) { c.Timeout, err = parseTimeout(s); return err }},
		{"halt", p.halt, func(s string) (err error) { c.Halt, err = filemap.ParseHalt(s); return err }},
	} {
		if !flags.Changed(f.name) {
			continue
		}
		if err := f.parse(f.text); err != nil {
			return exit.Usagef("invalid --%s %.40q: %v", f.name, f.text, err)
		}
	}
	if c.Halt.Soon && c.Remote {
		return exit.Usagef("--halt soon is not supported with --remote: use --halt now")
	}
	return nil
}

// checkParallelCommand rejects commands that GNU parallel would run differently.
func checkParallelCommand(command []string) error {
	if len(command) == 0 {
		return exit.With(exit.Usage, "to run each value as a command: fanfold map sh -c {} ::: ...",
			errors.New("no command before the input sources"))
	}
	if _, rest, found := strings.Cut(strings.Join(command, " "), "{="); found && strings.Contains(rest, "=}") {
		return exit.Usagef("GNU parallel's Perl expressions, {= ... =}, are not supported")
	}
	for i, arg := range command[1:] {
		// After an option it is probably the option's value, as in cut -d '|'.
		if slices.Contains([]string{"|", "||", "&&", ">", ">>", "<", "2>", "2>&1"}, arg) && !strings.HasPrefix(command[i], "-") {
			return exit.With(exit.Usage, "quote the whole command as one argument to run it in a shell",
				fmt.Errorf("%s would be passed to %s as an argument", arg, command[0]))
		}
	}
	return nil
}

func parseColsep(text string) (*regexp.Regexp, error) {
	separator, err := regexp.Compile(text)
	if err == nil && (separator.MatchString("") || text == ".") {
		err = fmt.Errorf("this regular expression matches everywhere; for the text itself, write %s",
			regexp.QuoteMeta(text))
	}
	return separator, err
}

// maxMapJobs is the most slots that a worker can have.
const maxMapJobs = 10_000

// ParseJobs parses the value of -j: a count, or a number relative to the CPUs, such as 50%, +2 or
// -1.
func ParseJobs(text string, cpus int, remote bool) (int, error) {
	share, percent := strings.CutSuffix(text, "%")
	offset := strings.HasPrefix(text, "+") || strings.HasPrefix(text, "-")
	n, err := strconv.ParseInt(share, 0, 32)
	switch {
	case err != nil || (percent && offset):
		return 0, errors.New("expected a count, a percentage of the CPUs, +N or -N")
	case remote && (percent || offset):
		return 0, errors.New("with --remote it must be a count")
	case offset:
		n = max(1, int64(cpus)+n)
	case n == 0:
		return 0, errors.New("must be at least 1; omit the flag for one command per CPU")
	case percent:
		n = max(1, int64(cpus)*n/100)
	}
	if n > maxMapJobs {
		return 0, fmt.Errorf("must be at most %d", maxMapJobs)
	}
	return int(n), nil
}

func parseTimeout(text string) (d time.Duration, err error) {
	if strings.HasSuffix(text, "%") {
		return 0, errors.New("a percentage of the median run time is not supported; see --copy-slow")
	}
	if seconds, bad := strconv.ParseFloat(text, 64); bad == nil && math.Abs(seconds) < 1e9 {
		d = time.Duration(seconds * float64(time.Second))
	} else if d, err = userinput.ParseDuration(text); err != nil {
		return 0, err
	}
	if d <= 0 {
		return 0, errors.New("must be positive; omit the flag for no timeout")
	}
	return d, nil
}

// unsupportedParallelOptions maps groups of GNU parallel's options to what replaces them.
var unsupportedParallelOptions = map[string]string{
	"--pipe --pipepart --pipe-part --spreadstdin --block --recstart --recend --round-robin": "fanfold mapreduce feeds parts of files to a command",
	"--retries": "use --attempts",
	"--resume --resume-failed --retry-failed":                          "omit it: the same command line always resumes",
	"--sshlogin -S --sshloginfile --slf --transfer":                    "use --remote",
	"--results --files":                                                "use --output",
	"--bar --eta --progress":                                           "omit it: progress is always shown",
	"--max-procs -P":                                                   "use --jobs",
	"--quote -q --will-cite --no-notice --gnu --group":                 "omit it",
	"--xargs -X -m -n -N -L --max-args --max-lines --max-replace-args": "each command gets one input; xargs -n can group values into lines for --colsep",
	"-I --replace --rpl --plus --header --arg-sep --arg-file-sep " +
		"--extensionreplace --basenamereplace --dirnamereplace " +
		"--seqreplace --slotreplace": "use the placeholders and separators in `fanfold map --help`",
	"-u --ungroup --line-buffer --lb -E --eof --delay --shuf --load --memfree --nice " +
		"--workdir --wd --tmpdir --tagstring --trim --csv --semaphore -v -t --verbose": "",
}

// mapFlagError names the options of GNU parallel that are not supported.
func mapFlagError(_ *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		name := "--" + unknown.GetSpecifiedName()
		if unknown.GetSpecifiedShortnames() != "" {
			name = name[1:]
		}
		for names, hint := range unsupportedParallelOptions {
			if slices.Contains(strings.Fields(names), name) {
				return exit.With(exit.Usage, hint, fmt.Errorf("GNU parallel's option %s is not supported", name))
			}
		}
	}
	return exit.With(exit.Usage, "", err)
}
