// Package cli (test tooling) implements the commands of `go run ./jepsen-lite` and `fanfold chaos`.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
)

// Nonzero exit codes.
const (
	CodeViolated = 1 // an invariant was violated
	CodeUsage    = 2
	CodeInvalid  = 3 // the run is inconclusive
	CodeFailed   = 4 // the run could not be completed or checked
)

// Error is an error with its exit code.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// CodeOf is the exit code of an error that a command returned.
func CodeOf(err error) int {
	var e *Error
	switch {
	case err == nil:
		return 0
	case errors.As(err, &e):
		return e.Code
	}
	return CodeUsage
}

// Command returns the root command. prefix holds the arguments that select it when the executable
// starts itself as a child: none, or "chaos".
func Command(use string, prefix ...string) *cobra.Command {
	root := &cobra.Command{
		Use: use, Short: "Run fault-injection tests against a local cluster",
		Long: `Starts a local cluster and workers as separate processes, injects faults, and checks the outcome.
"app" tests your own application. "run" tests Fanfold on your hardware, with a built-in workload.
Neither touches an existing cluster. The second group of commands is for developing Fanfold.`,
		SilenceErrors: true, SilenceUsage: true,
	}
	forUsers := &cobra.Group{ID: "users", Title: "Commands"}
	root.AddGroup(forUsers)
	for _, cmd := range []*cobra.Command{appCommand(prefix), runCommand(prefix), listCommand()} {
		cmd.GroupID = forUsers.ID
		root.AddCommand(cmd)
	}
	root.AddCommand(matrixCommand(prefix), bugbankCommand(), digestCommand(),
		simCommand(prefix), simServeCommand(), nodeCommand(), workerCommand())
	root.AddCommand(faultCommands(prefix)...)
	return root
}

func runCommand(prefix []string) *cobra.Command {
	var c runner.Config
	var out string
	var format string
	cmd := &cobra.Command{
		Use: "run", Short: "Run one workload under the given faults (nemeses)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if slices.Equal(c.Nemeses, []string{appfault.None}) {
				c.Nemeses = nil
			}
			if done, err := inNamespace(cmd.Context(), c.Nemeses); done {
				return err
			}
			executable, err := os.Executable()
			if err != nil {
				return &Error{CodeFailed, err}
			}
			c.Command, c.Program = append([]string{executable}, prefix...), use(prefix)
			if c.Dir, err = runDir(out); err != nil {
				return &Error{CodeFailed, err}
			}
			c.Note = func(text string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), text+"\n", args...) }
			s, err := runner.Run(cmd.Context(), c)
			if err != nil {
				return &Error{CodeFailed, fmt.Errorf("%w\nthe run's artifacts are in %s", err, c.Dir)}
			}
			return conclude(cmd.OutOrStdout(), s, format)
		},
	}
	f := cmd.Flags()
	f.IntVar(&c.Nodes, "nodes", 3, "number of nodes")
	f.BoolVar(&c.NonVoter, "non-voter", false, "add a node that receives the log but never becomes a voter")
	f.IntVar(&c.Workers, "workers", 4, "number of worker processes")
	f.IntVar(&c.Clients, "clients", 8, "number of concurrent clients")
	f.IntVar(&c.Rate, "rate", workload.SteadyRate, "tasks per second in the steady workload")
	f.StringVar(&c.Workload, "workload", "submit", "workload to run (see the list command)")
	f.StringSliceVar(&c.Nemeses, "nemesis", nil, "comma-separated faults to inject (see the list command)")
	f.DurationVar(&c.Time, "time", 30*time.Second, "duration of the workload")
	f.DurationVar(&c.Settle, "settle", 0, "time allowed for jobs to finish after all faults are healed (default 5m)")
	f.Uint64Var(&c.Seed, "seed", 0, "random seed (0: random, and printed)")
	f.StringVar(&c.Mode, "mode", runner.Safety, "safety: inject and heal faults at random; liveness: inject one "+
		"lasting fault and require progress; quiet: no faults, and the leader must not change; strained: "+
		"like quiet, with each fsync taking 500 ms")
	f.StringVar(&c.LogStore, "log-store", "wal", "Raft log store of the nodes: wal or bolt")
	f.BoolVar(&c.Proxy, "proxy", false, "put all clients and workers behind one HTTP load balancer that passes no streams")
	f.BoolVar(&c.Secure, "secure", false, "enable mutual TLS and token authentication")
	f.BoolVar(&c.Race, "race", false, "build the nodes with the race detector")
	f.StringVar(&c.NodeBinary, "node-binary", "", "jepsen-lite binary for the nodes; in-process faults need the "+
		"chaos build tag (default: this binary, or one built on demand)")
	f.StringVar(&c.WorkerBinary, "worker-binary", "", "jepsen-lite binary for the workers (default: this binary)")
	f.StringVar(&out, "dir", "", "directory for the run's artifacts (default: a new temporary directory)")
	f.StringVarP(&format, "output", "o", "table", "output format: table or json")
	return cmd
}

func use(prefix []string) string {
	if len(prefix) == 0 {
		return "go run ./jepsen-lite"
	}
	return "fanfold " + strings.Join(prefix, " ")
}

func runDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "jepsen-lite-")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		return "", errors.Join(err, fmt.Errorf("%s is not empty: choose a new or empty directory", dir))
	}
	return filepath.Abs(dir)
}

// conclude prints a summary, saves it in the run's directory, and returns an error that carries the
// exit code.
func conclude(w io.Writer, s *runner.Summary, format string) error {
	data, err := json.MarshalIndent(s, "", "  ")
	err = errors.Join(err, s.Save())
	if err != nil {
		return &Error{CodeFailed, err}
	}
	if format == "json" {
		fmt.Fprintf(w, "%s\n", data)
	} else {
		s.Print(w)
	}
	switch {
	case s.Violated():
		return &Error{CodeViolated, fmt.Errorf("the test has failed; the evidence is in %s", s.Dir)}
	case len(s.Invalid) > 0:
		return &Error{CodeInvalid, fmt.Errorf("the run is inconclusive: %s", strings.Join(s.Invalid, "; "))}
	}
	return nil
}

// CheckNemeses returns an error unless the run command knows all these faults.
func CheckNemeses(names []string) error {
	_, err := nemesis.Find(names)
	return err
}

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the workloads and faults (nemeses)", Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			w := cmd.OutOrStdout()
			fmt.Fprintln(w, "Workloads (--workload):")
			for _, l := range workload.All() {
				fmt.Fprintf(w, "  %-18s %s\n", l.Name, l.About)
			}
			fmt.Fprintln(w, "\nFaults (--nemesis):")
			checkout := inCheckout()
			hidden := 0
			for _, n := range nemesis.All() {
				needsCheckout := (n.Inside && !faultclient.Built) || n.From != ""
				if needsCheckout && !checkout {
					hidden++
					continue
				}
				if needsCheckout {
					n.About += " [needs Go and a checkout]"
				}
				fmt.Fprintf(w, "  %-18s %s\n", n.Name, n.About)
			}
			if hidden > 0 {
				fmt.Fprintf(w, "\n%d more faults need Go and a checkout of Fanfold, and are listed there.\n",
					hidden)
			}
			fmt.Fprintln(w, "\nFaults of the app command (--nemesis):")
			for _, info := range appfault.All {
				fmt.Fprintf(w, "  %-18s %s\n", info.Kind, info.About)
			}
		},
	}
}

// inCheckout reports whether the working directory is inside Fanfold's source. It does not ask the
// go command, which may download a toolchain.
func inCheckout() bool {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "jepsen-lite", "main.go")); err == nil {
			return true
		}
	}
	return false
}

// Main runs a command line and returns the exit code.
func Main(ctx context.Context, args []string, out, errOut io.Writer) int {
	root := Command("jepsen-lite")
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errOut)
	err := root.ExecuteContext(ctx)
	if err != nil {
		fmt.Fprintln(errOut, "jepsen-lite:", err)
	}
	return CodeOf(err)
}
