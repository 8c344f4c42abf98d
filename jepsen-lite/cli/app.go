package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appchaos"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

const maxAppWorkers = 100

func appCommand(prefix []string) *cobra.Command {
	app := new(appchaos.Application)
	c := appchaos.Config{App: app}
	var shrinks bool
	cmd := &cobra.Command{
		Use:   "app --worker COMMAND [--load COMMAND] [--check COMMAND]",
		Short: "Chaos-test your own application", Args: noCommand,
		Long: `Runs three nodes and several copies of your worker, and kills, freezes and redeploys both. It
repeats, moves, stalls, drains and kills each task and step, and withholds the answer to a
submission and to a signal. A pass says what was covered. A failure says what happened to the jobs
that the check names, and prints the command that shrinks it to one kind of fault. The commands are
run by sh. They find the cluster in FANFOLD_ADDR, and share the empty directory FANFOLD_CHAOS_DIR.`,
		Example: "  fanfold chaos app --worker './shop worker' --load './shop load' --check './shop audit'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case strings.TrimSpace(app.Worker) == "":
				return &Error{CodeUsage, errors.New("--worker is required: the command that runs your worker")}
			case app.Workers < 1 || app.Workers > maxAppWorkers:
				return &Error{CodeUsage, fmt.Errorf("invalid --workers %d: use 1 to %d", app.Workers, maxAppWorkers)}
			case app.Time <= 0 || app.Settle < 0:
				return &Error{CodeUsage, errors.New("--time must be positive, and --settle must not be negative")}
			}
			kinds, err := appfault.Parse(app.Nemeses)
			if err != nil {
				return &Error{CodeUsage, err}
			}
			c.Seed = cmp.Or(c.Seed, 1+rand.Uint64N(1<<32))
			// A shrink chooses its own faults and durations.
			common := fmt.Sprintf("%s app%s --seed %d", use(prefix), givenFlags(cmd, "nemesis", "time"), c.Seed)
			if shrinks {
				return shrinkFailure(cmd, c, prefix, kinds, common)
			}
			app.Again = fmt.Sprintf("%s app%s --seed %d", use(prefix), givenFlags(cmd), c.Seed)
			app.Shrink = common + " --shrink"
			return testApplication(cmd, c, prefix)
		},
	}
	f := cmd.Flags()
	f.StringVar(&app.Worker, "worker", "", "command that runs a worker until SIGTERM (required)")
	f.StringVar(&app.Load, "load", "", "command that submits jobs; it is started once, and gets SIGTERM after --time")
	f.StringVar(&app.Check, "check", "", "command that fails if the jobs had the wrong effects; it runs once they have finished")
	f.IntVar(&app.Workers, "workers", 3, "number of worker processes")
	f.DurationVar(&app.Time, "time", time.Minute, "duration of the faults")
	f.DurationVar(&app.Settle, "settle", 2*time.Minute, "time allowed for jobs to finish after the faults")
	f.BoolVar(&app.AllowFailed, "allow-failed", false, "pass even if jobs have failed")
	f.BoolVar(&app.AllowUnfinished, "allow-unfinished", false, "pass even if jobs have not finished")
	f.StringSliceVar(&app.Nemeses, "nemesis", nil,
		"comma-separated faults to inject, or none (default: all; see the list command)")
	f.BoolVar(&shrinks, "shrink", false,
		"find the kind of fault that makes the test fail, in short runs with one kind each; those of --nemesis first")
	f.Uint64Var(&c.Seed, "seed", 0, "random seed of the faults (0: random, and printed)")
	f.StringVar(&c.Dir, "dir", "", "directory for the run's artifacts (default: a new temporary directory)")
	return cmd
}

// noCommand rejects arguments, which are usually a worker's command without its flag or its quotes.
func noCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if _, err := appfault.Parse(args[:1]); err == nil && cmd.Flags().Changed("nemesis") {
		return fmt.Errorf("unexpected argument %q: separate the faults of --nemesis by commas", args[0])
	}
	if cmd.Flags().Changed("worker") {
		return fmt.Errorf("unexpected argument %q: put each command in quotes, as in --worker './shop worker'", args[0])
	}
	return fmt.Errorf("unexpected argument %q: give the command that runs your worker as --worker %s",
		args[0], shellQuote(strings.Join(args, " ")))
}

// givenFlags returns the flags that repeat a run, quoted for a shell, without some of them.
func givenFlags(cmd *cobra.Command, without ...string) (text string) {
	without = append(without, "seed", "dir", "shrink")
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		if f.Changed && !slices.Contains(without, f.Name) {
			text += fmt.Sprintf(" --%s=%s", f.Name, shellQuote(value))
		}
	})
	return text
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// runApplication returns the verdict of one run in c.Dir, which exists.
func runApplication(ctx context.Context, c appchaos.Config, prefix []string) (*report.Run, error) {
	executable, err := os.Executable()
	if err == nil {
		c.Addresses, err = child.Ports(2 * 3)
	}
	if err != nil {
		return nil, &Error{CodeFailed, err}
	}
	c.App.Inspect = "fanfold dev --nodes 3 --data " + shellQuote(c.Dir)
	c.Command = append([]string{executable}, prefix...)
	c.Ready = func(api []string) { c.Note("FANFOLD_ADDR=%s\nDashboard: http://%s/", strings.Join(api, ","), api[0]) }
	found, err := appchaos.Run(ctx, c)
	if err != nil {
		return nil, &Error{CodeFailed, fmt.Errorf("%w\nthe run's artifacts are in %s", err, c.Dir)}
	}
	return found.Verdict, nil
}

func testApplication(cmd *cobra.Command, c appchaos.Config, prefix []string) (err error) {
	if c.Dir, err = runDir(c.Dir); err != nil {
		return &Error{CodeFailed, err}
	}
	c.Note = func(text string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), text+"\n", args...) }
	verdict, err := runApplication(cmd.Context(), c, prefix)
	if err != nil {
		return err
	}
	report.PrintVerdict(cmd.OutOrStdout(), *verdict, c.Dir)
	switch report.Conclude(*verdict).Result {
	case report.Failed:
		return &Error{CodeViolated, fmt.Errorf("the test has failed; the evidence is in %s", c.Dir)}
	case report.Inconclusive:
		return &Error{CodeInvalid, errors.New("the run is inconclusive: " + strings.Join(verdict.Invalid, "; "))}
	}
	return nil
}
