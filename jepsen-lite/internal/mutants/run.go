package mutants

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
	"github.com/fanfold/fanfold/jepsen-lite/internal/simulation"
)

// Config configures [Run].
type Config struct {
	Bugs []Bug
	// Runs is the maximum number of runs per bug. They use the seeds Seed, Seed+1, and so on.
	Runs int
	Seed uint64
	Dir  string // empty directory for binaries and evidence
	// Control adds a control run of each cell without the bug, which must pass.
	Control bool
	// Build builds jepsen-lite at path with a bug, or without one if bug is nil. The default uses
	// the go command and the source around the working directory.
	Build func(ctx context.Context, bug *Bug, path string) error
	// Run runs a binary and returns its summary. The default starts a process.
	Run func(ctx context.Context, binary string, args []string) (*runner.Summary, error)
	// Done, if set, is called with each finished row.
	Done func(Row)
}

// Row is the result for one bug or one control run.
type Row struct {
	Bug     string   `json:"bug"`
	Law     int      `json:"law"`
	Cell    string   `json:"cell"`
	Control bool     `json:"control,omitempty"` // the cell ran without a bug
	Caught  []string `json:"caught,omitempty"`  // expected invariants that were violated
	Others  []string `json:"others,omitempty"`  // other violated invariants
	Runs    int      `json:"runs"`
	Seconds float64  `json:"seconds"`
	First   string   `json:"first,omitempty"` // first violation
	Command string   `json:"command"`         // repeats the last run
	Why     string   `json:"why,omitempty"`   // why the bug was not caught, or the control failed
}

// OK reports whether the bug was caught, or the control run passed.
func (r *Row) OK() bool { return r.Why == "" }

// Run tests each bug. It returns the rows of the bugs in order, followed by those of the controls.
func Run(ctx context.Context, c Config) (rows []Row, err error) {
	if c.Build == nil {
		c.Build = build
	}
	if c.Run == nil {
		c.Run = runProcess
	}
	binary := filepath.Join(c.Dir, "jepsen-lite")
	defer os.Remove(binary)
	add := func(r Row, err error) error {
		if err == nil {
			rows = append(rows, r)
			if c.Done != nil {
				c.Done(r)
			}
		}
		return err
	}
	for _, b := range c.Bugs {
		if err := c.Build(ctx, &b, binary); err != nil {
			return rows, err
		}
		if err := add(c.try(ctx, binary, b)); err != nil {
			return rows, fmt.Errorf("bug %s: %w", b.Name, err)
		}
	}
	if !c.Control {
		return rows, nil
	}
	if err := c.Build(ctx, nil, binary); err != nil {
		return rows, err
	}
	var held []string // cells whose control has run
	for _, b := range c.Bugs {
		if cell := b.cell(); !slices.Contains(held, cell) {
			held = append(held, cell)
			if err := add(c.control(ctx, binary, b)); err != nil {
				return rows, fmt.Errorf("control of %s: %w", b.cell(), err)
			}
		}
	}
	return rows, nil
}

// quickBuild leaves out inlining and debug information. Each bug compiles most of the module again,
// which takes far longer than catching the bug.
var quickBuild = []string{"-gcflags=github.com/fanfold/fanfold/...=-l -dwarf=false", "-ldflags=-w"}

// build builds jepsen-lite with the chaos tag, and with bug b unless b is nil.
func build(ctx context.Context, b *Bug, path string) error {
	if b == nil {
		return faultclient.BuildWith(ctx, path, child.BuildTags(true), quickBuild...)
	}
	source, err := faultclient.Source(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "jepsen-lite-"+b.Name+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := b.Plant(source, dir)
	if err != nil {
		return err
	}
	flags := append([]string{"-overlay", overlay}, quickBuild...)
	return faultclient.BuildWith(ctx, path, child.BuildTags(true), flags...)
}

// try runs a bug's cell until the bug is caught.
func (c *Config) try(ctx context.Context, binary string, b Bug) (Row, error) {
	r := Row{Bug: b.Name, Law: b.Law, Cell: b.cell()}
	for r.Runs < c.Runs {
		seed := c.Seed + uint64(r.Runs)
		r.Runs++
		r.Command = b.command(seed)
		dir := filepath.Join(c.Dir, fmt.Sprintf("%s-%d", b.Name, r.Runs))
		s, err := c.once(ctx, &r, binary, b.inDir(b.arguments(seed), dir))
		if err != nil {
			return r, err
		}
		if s == nil {
			continue
		}
		r.take(s, b.Caught)
		if len(r.Caught) > 0 {
			r.Why = ""
			return r, nil
		}
		if err := os.RemoveAll(dir); err != nil {
			return r, err
		}
	}
	return r, nil
}

// once performs one run. If the run cannot be checked, it records why in r and returns a nil
// summary. It returns an error only if ctx is done.
func (c *Config) once(ctx context.Context, r *Row, binary string, args []string) (*runner.Summary, error) {
	began := time.Now()
	s, err := c.Run(ctx, binary, args)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	r.Seconds += time.Since(began).Seconds()
	if err != nil {
		r.Why = "the run could not be checked: " + err.Error()
		return nil, nil
	}
	return s, nil
}

// take records the violated invariants of s in r.
func (r *Row) take(s *runner.Summary, wanted []string) {
	r.Caught = nil
	r.Others = nil
	r.First = ""
	for i := range s.Verdicts {
		v := &s.Verdicts[i]
		switch {
		case v.Held():
		case slices.Contains(wanted, v.ID):
			if r.First == "" && len(v.Violations) > 0 {
				r.First = v.Violations[0]
			}
			r.Caught = append(r.Caught, v.ID)
		default:
			r.Others = append(r.Others, v.ID)
		}
	}
	slices.Sort(r.Caught)
	r.Caught = slices.Compact(r.Caught)
	slices.Sort(r.Others)
	r.Others = slices.Compact(r.Others)
	r.Why = "none of " + strings.Join(wanted, ", ") + " was violated"
}

// control runs a bug's cell with a binary that lacks the bug. An inconclusive run is repeated with
// the next seed.
func (c *Config) control(ctx context.Context, binary string, b Bug) (Row, error) {
	r := Row{Control: true, Cell: b.cell()}
	for r.Runs < 2 {
		args := b.arguments(c.Seed + uint64(r.Runs))
		r.Runs++
		r.Command = "go run ./jepsen-lite " + strings.Join(args, " ")
		dir := filepath.Join(c.Dir, "control-"+strings.NewReplacer(" × ", "-", ",", "-").Replace(r.Cell)+fmt.Sprintf("-%d", r.Runs))
		s, err := c.once(ctx, &r, binary, b.inDir(args, dir))
		if err != nil {
			return r, err
		}
		if s == nil {
			continue
		}
		if s.Violated() {
			r.take(s, nil)
			r.Why = "without a bug, " + strings.Join(r.Others, ", ") + " was violated" + firstViolation(s)
			return r, nil
		}
		r.Why = ""
		if len(s.Invalid) > 0 {
			r.Why = "the run is inconclusive: " + s.Invalid[0]
			continue
		}
		return r, os.RemoveAll(dir)
	}
	return r, nil
}

// firstViolation describes what went wrong in a run. A simulation leaves no directory to look into.
func firstViolation(s *runner.Summary) string {
	for _, v := range s.Verdicts {
		if len(v.Violations) > 0 {
			return ": " + v.Violations[0]
		}
	}
	return ""
}

// simulated converts the totals of a simulation campaign into the summary of one run.
func simulated(t *simulation.Totals) *runner.Summary {
	s := &runner.Summary{Workload: "sim"}
	for _, f := range t.Failures {
		s.Verdicts = append(s.Verdicts, f.Result.Broken...)
		if f.Result.Error != "" {
			v := evidence.Verdict{ID: "L5", Count: 1}
			v.Violate(fmt.Sprintf("seed %d: %s", f.Seed, f.Result.Error))
			s.Verdicts = append(s.Verdicts, v)
		}
	}
	return s
}

// runProcess runs a binary and parses the summary from its output. The exit code adds nothing to
// the summary, so it matters only if there is none.
func runProcess(ctx context.Context, binary string, args []string) (*runner.Summary, error) {
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(ctx, binary, append(args, "--output", "json")...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 30 * time.Second
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	var s runner.Summary
	if json.Unmarshal(out.Bytes(), &s) == nil && s.Workload != "" {
		return &s, nil
	}
	var t simulation.Totals
	if json.Unmarshal(out.Bytes(), &t) == nil && t.Tier != "" {
		return simulated(&t), nil
	}
	lines := strings.Split(strings.TrimSpace(errOut.String()), "\n")
	return nil, errors.Join(err, errors.New(strings.Join(lines[max(0, len(lines)-3):], "; ")))
}
