package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
	"github.com/fanfold/fanfold/jepsen-lite/internal/simulation"
)

// simServe is the hidden command of the process that runs simulations.
const simServe = "sim-serve"

func simCommand(prefix []string) *cobra.Command {
	c := simulation.Campaign{}
	var keep simulation.Keep
	var format string
	var plan, writes bool
	var step int
	cmd := &cobra.Command{
		Use: "sim", Short: "Run simulated clusters in one process, over many seeds", Args: cobra.NoArgs,
		Long: `Runs clusters with an in-memory network, disks and clocks under virtual time. Each seed
generates its own plan of operations and faults. A plan that violates an invariant is shrunk,
and the command to reproduce it is printed.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if plan {
				return printPlan(cmd.OutOrStdout(), c.Tier, c.First, keep)
			}
			executable, err := os.Executable()
			if err != nil {
				return &Error{CodeFailed, err}
			}
			c.Keep = keep.Of
			c.Runner = &simulation.Runner{Command: append(append([]string{executable}, prefix...), simServe)}
			defer c.Runner.Close()
			c.Note = func(text string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), text+"\n", args...) }
			var totals *simulation.Totals
			switch {
			case writes && keep.Crash != "":
				totals, err = c.OneWrite(cmd.Context(), keep.Crash)
			case writes:
				totals, err = c.Writes(cmd.Context(), step)
			default:
				totals, err = c.Run(cmd.Context())
			}
			return concludeSim(cmd.OutOrStdout(), totals, use(prefix), format, err)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Tier, "tier", simulation.TierCluster, "one of "+strings.Join(simulation.Tiers, ", "))
	f.Uint64Var(&c.First, "first", 1, "first seed")
	f.IntVar(&c.Seeds, "seeds", 100, "number of seeds")
	f.StringVar(&keep.Ops, "ops", "", "comma-separated operations of the plan to keep, or none (default: all)")
	f.StringVar(&keep.Faults, "faults", "", "comma-separated faults of the plan to keep, or none (default: all)")
	f.DurationVar(&keep.Load, "load", 0, "duration of operations and faults (default: as in the plan)")
	f.StringVar(&keep.Crash, "crash", "", "simulate power loss at a write: node/write/before or node/write/after, counting nodes from 0 and writes from 1")
	f.BoolVar(&c.Shrink, "shrink", true, "shrink failing plans")
	f.BoolVar(&c.Twice, "twice", false, "run each plan twice and count identical histories")
	f.IntVar(&c.Stop, "stop", 3, "stop after this many failures; 0 means never")
	f.BoolVar(&writes, "writes", false, "instead of seeds, repeat one scenario with a power loss at each write of each node")
	f.IntVar(&step, "step", 1, "with --writes, crash only at every Nth write")
	f.BoolVar(&plan, "plan", false, "print the first seed's plan without running it")
	f.StringVarP(&format, "output", "o", "table", "output format: table or json")
	return cmd
}

// simServeCommand runs the plans that another process sends.
func simServeCommand() *cobra.Command {
	return &cobra.Command{
		Use: simServe, Hidden: true, Args: cobra.NoArgs,
		Run: func(*cobra.Command, []string) { simulation.Serve(os.Stdin, os.Stdout) },
	}
}

func printPlan(w io.Writer, tier string, seed uint64, keep simulation.Keep) error {
	p, err := simulation.Generate(tier, seed)
	if err == nil {
		err = keep.Of(&p)
	}
	if err != nil {
		return err
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(p)
}

// concludeSim prints a campaign's totals and returns an error that carries the exit code. err is
// the error that stopped the campaign early, if any.
func concludeSim(w io.Writer, t *simulation.Totals, program, format string, err error) error {
	if format == "json" {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		if failed := e.Encode(t); failed != nil {
			return &Error{CodeFailed, failed}
		}
	} else {
		printTotals(w, t, program)
	}
	switch {
	case t.Failed > 0:
		return &Error{CodeViolated, fmt.Errorf("%d of %d seeds failed", t.Failed, t.Seeds)}
	case errors.Is(err, context.Canceled):
		return &Error{CodeFailed, errors.New("interrupted")}
	case err != nil:
		return &Error{CodeFailed, err}
	}
	return nil
}

func printTotals(w io.Writer, t *simulation.Totals, program string) {
	report.PrintInvariants(w, t.Checks)
	var kinds []string
	faults := 0
	for _, kind := range sortedKeys(t.Fired) {
		if kind == simulation.WriteCrashesHit {
			continue
		}
		kinds = append(kinds, fmt.Sprintf("%d %s", t.Fired[kind], kind))
		faults += t.Fired[kind]
	}
	fmt.Fprintf(w, "\nFaults: %s\n", cmp.Or(strings.Join(kinds, ", "), "none"))
	if t.Twice > 0 {
		fmt.Fprintf(w, "Determinism: %d of %d plans had the same history when repeated\n", t.Same, t.Twice)
	}
	fmt.Fprintf(w, "Simulated: %v of cluster time, %d calls, %d log entries and %d disk writes, in %.0f s (%.0f s of CPU, %.0f seeds per CPU minute)\n",
		t.Virtual.Round(time.Second), t.Ops, t.Entries, t.Writes, t.Real.Seconds(), t.CPU.Seconds(), t.PerMinute())
	for _, f := range t.Failures {
		fmt.Fprintf(w, "\nseed %d FAILED: %s\n", f.Seed, f.Why)
		for _, v := range f.Result.Broken {
			for _, line := range v.Violations {
				fmt.Fprintf(w, "  %-3s %s\n", v.ID, line)
			}
		}
		fmt.Fprintf(w, "  again: %s %s   (%d of %d runs failed again)\n", program, f.Again, f.Repeats, f.Tries)
	}
	fmt.Fprintf(w, "\n%d seeds of tier %s, starting at %d: %d failed; %d faults; %d jobs acknowledged, %d lost, %d duplicated, %d repeated\n",
		t.Seeds, t.Tier, t.First, t.Failed, faults, t.Acked, t.Lost, t.Duplicated, t.Repeated)
}
