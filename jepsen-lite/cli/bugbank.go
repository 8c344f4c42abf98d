package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/mutants"
)

func bugbankCommand() *cobra.Command {
	c := mutants.Config{}
	var names []string
	var out, format string
	cmd := &cobra.Command{
		Use: "bugbank", Short: "Inject known bugs and verify that the checks catch each one", Args: cobra.NoArgs,
		Long: `Builds a binary with each bug from the bank in turn, and runs the workload and nemeses that
should expose it until an invariant is violated. The same cells must pass without the bug.
Requires the go command and a source checkout.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for c.Seed == 0 {
				c.Seed = rand.Uint64N(1 << 32)
			}
			var err error
			if c.Bugs, err = mutants.Find(names); err != nil {
				return err
			}
			if c.Dir, err = runDir(out); err != nil {
				return &Error{CodeFailed, err}
			}
			note := cmd.ErrOrStderr()
			fmt.Fprintf(note, "%d bugs, up to %d runs each, seed %d, in %s\n", len(c.Bugs), c.Runs, c.Seed, c.Dir)
			c.Done = func(r mutants.Row) {
				what := "bug " + r.Bug
				if r.Control {
					what = "no bug, " + r.Cell
				}
				fmt.Fprintf(note, "%-40s %s after %d runs, %.0f s: %s\n", what, bankVerdict(r), r.Runs, r.Seconds, bankDetail(r))
			}
			rows, err := mutants.Run(cmd.Context(), c)
			return concludeBank(cmd.OutOrStdout(), rows, format, err)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&names, "bug", nil, "comma-separated bugs to run (default: all)")
	f.IntVar(&c.Runs, "runs", 10, "maximum runs per bug")
	f.Uint64Var(&c.Seed, "seed", 0, "seed of each bug's first run, incremented for each further run (0: random, and printed)")
	f.BoolVar(&c.Control, "control", true, "also run each cell without the bug")
	f.StringVar(&out, "dir", "", "directory for the runs' artifacts (default: a new temporary directory)")
	f.StringVarP(&format, "output", "o", "table", "output format: table or json")
	cmd.AddCommand(plantCommand())
	return cmd
}

func plantCommand() *cobra.Command {
	return &cobra.Command{
		Use: "plant BUG", Short: "Print the go build -overlay file that injects a bug", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			bugs, err := mutants.Find(names)
			if err != nil {
				return err
			}
			source, err := faultclient.Source(cmd.Context())
			if err != nil {
				return &Error{CodeFailed, err}
			}
			dir, err := os.MkdirTemp("", "jepsen-lite-"+bugs[0].Name+"-")
			if err != nil {
				return &Error{CodeFailed, err}
			}
			path, err := bugs[0].Plant(source, dir)
			if err != nil {
				return &Error{CodeFailed, err}
			}
			fmt.Fprintln(cmd.OutOrStdout(), path)
			return nil
		},
	}
}

func bankVerdict(r mutants.Row) string {
	switch {
	case r.Control && r.OK():
		return "passed"
	case r.Control:
		return "FAILED"
	case r.OK():
		return "caught"
	}
	return "NOT CAUGHT"
}

func bankDetail(r mutants.Row) string {
	if !r.OK() {
		if len(r.Others) > 0 && !r.Control {
			return r.Why + "; violated instead: " + strings.Join(r.Others, " ")
		}
		return r.Why
	}
	return strings.TrimSpace(strings.Join(r.Caught, " ") + "  " + r.First)
}

// concludeBank prints the rows and returns an error that carries the exit code. err is the error
// that stopped the runs early, if any.
func concludeBank(w io.Writer, rows []mutants.Row, format string, err error) error {
	if format == "json" {
		data, failed := json.MarshalIndent(rows, "", "  ")
		if failed != nil {
			return &Error{CodeFailed, errors.Join(err, failed)}
		}
		fmt.Fprintf(w, "%s\n", data)
	} else {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "bug\tguarantee\tcaught by\talso violated\truns\tseconds\tcommand")
		for _, r := range rows {
			name, law := r.Bug, fmt.Sprint(r.Law)
			if r.Control {
				name, law = "(none)", ""
			}
			by := strings.Join(r.Caught, " ")
			if r.Control || !r.OK() {
				by = bankVerdict(r)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%.0f\t%s\n", name, law, by, strings.Join(r.Others, " "), r.Runs, r.Seconds, r.Command)
		}
		_ = table.Flush()
	}
	bad := 0
	for _, r := range rows {
		if !r.OK() {
			bad++
		}
	}
	switch {
	case err != nil:
		return &Error{CodeFailed, err}
	case bad > 0:
		return &Error{CodeViolated, fmt.Errorf("%d of %d rows failed: a bug was not caught, or a control cell was violated", bad, len(rows))}
	}
	return nil
}
