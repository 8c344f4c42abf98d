package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/matrix"
)

// tierTime is the workload duration of one run in each tier. The smoke tier must fit in four
// minutes.
var tierTime = map[string]time.Duration{"smoke": 12 * time.Second, "nightly": time.Minute, "random": 20 * time.Second}

// randomFor is how long the random tier keeps starting new runs.
const randomFor = 2 * time.Hour

func matrixCommand(prefix []string) *cobra.Command {
	c := matrix.Config{}
	var tier, slice, out, format string
	cmd := &cobra.Command{
		Use: "matrix", Short: "Run a matrix of workloads and faults", Args: cobra.NoArgs,
		Long: `Runs the cells of a tier: smoke finishes within four minutes, nightly runs every workload under
every kind of fault, and random combines any workload with up to three faults until --for
expires. An invalid run is repeated once, with another seed and for twice as long; if it is
invalid again, the cell does not pass.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for c.Seed == 0 {
				c.Seed = rand.Uint64N(1 << 32)
			}
			cells, left, err := matrix.Cells(tier, c.Seed)
			if err != nil {
				return err
			}
			if cells, err = sliceOf(cells, slice); err != nil {
				return err
			}
			cells, unbuilt := matrix.WithHistory(cells, func(commit string) bool { return faultclient.InHistory(cmd.Context(), commit) })
			executable, err := os.Executable()
			if err != nil {
				return &Error{CodeFailed, err}
			}
			c.Cells = cells
			c.Trial.Command = append([]string{executable}, prefix...)
			c.Trial.Program = use(prefix)
			c.Trial.Time = cmp.Or(c.Trial.Time, tierTime[tier])
			if tier == "random" {
				c.For = cmp.Or(c.For, randomFor)
			}
			if c.Dir, err = runDir(out); err != nil {
				return &Error{CodeFailed, err}
			}
			c.Trial.BuildDir = c.Dir
			note := cmd.ErrOrStderr()
			within := ""
			if c.For > 0 {
				within = fmt.Sprintf(", started within %v", c.For)
			}
			fmt.Fprintf(note, "%d cells of %v each%s, %d at a time, seed %d, in %s\n", len(cells), c.Trial.Time, within, c.Parallel, c.Seed, c.Dir)
			if len(left) > 0 {
				fmt.Fprintf(note, "not supported by this binary, and skipped: %s\n", strings.Join(left, "; "))
			}
			if len(unbuilt) > 0 {
				fmt.Fprintf(note, "SKIPPED, because this clone lacks the commits of older releases (`git fetch --unshallow` gets them): %s\n",
					strings.Join(unbuilt, "; "))
				left = append(left, unbuilt...)
			}
			if c.For == 0 { // otherwise most cells may never start
				buildBinaries(cmd.Context(), cells, c.Dir)
			}
			ended := 0
			c.Done = func(r matrix.Row) {
				ended++
				fmt.Fprintf(note, "%d/%d  %-8s  %s %s\n", ended, len(cells), r.Verdict, r.Cell, cmp.Or(strings.Join(r.Broken, " "), r.Why))
			}
			began := time.Now()
			rows, err := matrix.Run(cmd.Context(), c)
			return concludeMatrix(cmd.OutOrStdout(), &matrix.Outcome{
				Tier: tier, Seed: c.Seed, Seconds: time.Since(began).Seconds(), Totals: matrix.Sum(rows), LeftOut: left,
				Rows: rows,
			}, c.Dir, format, err)
		},
	}
	f := cmd.Flags()
	f.StringVar(&tier, "tier", "smoke", strings.Join(matrix.Tiers, ", "))
	f.DurationVar(&c.Trial.Time, "time", 0, "duration of each run's workload (default: smoke 12s, nightly 1m, random 20s)")
	f.DurationVar(&c.For, "for", 0, "stop starting new runs after this duration (default: 2h for random, otherwise no limit)")
	f.IntVar(&c.Parallel, "parallel", 2, "number of concurrent runs")
	f.StringVar(&c.Trial.LogStore, "log-store", "", "Raft log store of all nodes: wal or bolt (default: wal, and bolt in a quarter of the cells)")
	f.BoolVar(&c.Trial.Secure, "secure", false, "enable mutual TLS and tokens in all runs (default: in some)")
	f.IntVar(&c.Trial.Nodes, "nodes", 3, "number of nodes per run")
	f.IntVar(&c.Trial.Workers, "workers", 4, "number of worker processes per run")
	f.IntVar(&c.Trial.Clients, "clients", 8, "number of clients per run")
	f.Uint64Var(&c.Seed, "seed", 0, "random seed (0: random, and printed)")
	f.StringVar(&out, "dir", "", "directory for the runs' artifacts (default: a new temporary directory)")
	f.StringVarP(&format, "output", "o", "table", "output format: table or json")
	if len(prefix) == 0 { // only the nightly tier needs it, so the fanfold command does not have it
		f.StringVar(&slice, "slice", "", "run only slice `K/N` of the cells, such as 3/10")
	}
	return cmd
}

// concludeMatrix prints the rows, saves them in dir, and returns an error that carries the exit
// code. err is the error that stopped the matrix early, if any.
func concludeMatrix(w io.Writer, o *matrix.Outcome, dir, format string, err error) error {
	if failed := o.Save(dir); failed != nil {
		return &Error{CodeFailed, errors.Join(err, failed)}
	}
	if format == "json" {
		pretty := json.NewEncoder(w)
		pretty.SetIndent("", "  ")
		if failed := pretty.Encode(o); failed != nil {
			return &Error{CodeFailed, failed}
		}
	} else {
		printRows(w, o, dir)
	}
	t := o.Totals
	switch {
	case t.Violated > 0:
		return &Error{CodeViolated, fmt.Errorf("an invariant was violated in %d of %d cells", t.Violated, t.Cells)}
	case err != nil && !errors.Is(err, context.Canceled):
		return &Error{CodeFailed, err}
	case err != nil:
		return &Error{CodeFailed, errors.New("interrupted")}
	case t.Failed > 0:
		return &Error{CodeFailed, fmt.Errorf("%d of %d cells could not be run or checked", t.Failed, t.Cells)}
	case t.Invalid > 0:
		return &Error{CodeInvalid, fmt.Errorf("%d of %d cells are inconclusive", t.Invalid, t.Cells)}
	}
	return nil
}

func printRows(w io.Writer, o *matrix.Outcome, dir string) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "workload\tnemeses\tlog\tverdict\truns\tok\tunknown\tentries\tfaults\tlongest outage\tseed")
	for _, r := range o.Rows {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%.1fs\t%d\n",
			r.Workload, strings.Join(r.Nemeses, ","), r.LogStore, r.Verdict, r.Runs, r.Operations, r.Unknown, r.Entries,
			r.Faults, max(r.LongestGap, r.Outage).Seconds(), r.Seed)
	}
	_ = table.Flush()
	for _, r := range o.Rows {
		if r.Verdict != matrix.Held {
			fmt.Fprintf(w, "\n%s %s: %s\n  evidence: %s\n  again:    %s\n", r.Verdict, r.Cell, cmp.Or(strings.Join(r.Broken, " "), r.Why), r.Dir, r.Again)
		}
	}
	t := o.Totals
	fmt.Fprintf(w, "\n%d cells in %.0f s: %d held, %d violated, %d invalid, %d failed; %d operations ok, "+
		"%d unknown, %d entries, %d faults, %d lost, %d duplicated, %d recovered, %d violations\n",
		t.Cells, o.Seconds, t.Held, t.Violated, t.Invalid, t.Failed, t.Operations, t.Unknown, t.Entries, t.Faults,
		t.Lost, t.Duplicated, t.Recovered, t.Violations)
	fmt.Fprintf(w, "evidence: %s\n", dir)
}

func digestCommand() *cobra.Command {
	return &cobra.Command{
		Use: "digest directory...", Short: "Summarize the results of matrix runs as Markdown", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, dirs []string) error {
			var all []*matrix.Outcome
			for _, dir := range dirs {
				o, err := matrix.Load(dir)
				if err != nil {
					return err
				}
				all = append(all, o)
			}
			_, err := fmt.Fprint(cmd.OutOrStdout(), matrix.Digest(all))
			return err
		},
	}
}
