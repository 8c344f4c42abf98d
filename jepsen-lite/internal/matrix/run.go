package matrix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
)

// Verdict is the result of a cell.
type Verdict string

const (
	Held     Verdict = "held"
	Violated Verdict = "VIOLATED" // an invariant was violated
	Invalid  Verdict = "invalid"  // inconclusive: a fault had no effect, or the load was too low
	Failed   Verdict = "FAILED"   // the run could not be completed or checked
)

// Row is a cell and its result.
type Row struct {
	Cell
	Seed    uint64  `json:"seed"`
	Verdict Verdict `json:"verdict"`
	// Runs is 2 if the first run was inconclusive and was repeated with another seed.
	Runs    int     `json:"runs"`
	Seconds float64 `json:"seconds"`
	// Operations counts the successful client calls of the last run, Unknown those with an unknown
	// outcome, and Entries its log entries.
	Operations int `json:"operations"`
	Unknown    int `json:"unknown"`
	Entries    int `json:"entries"`
	Faults     int `json:"faults"`
	// Broken lists the IDs of the violated invariants. Violations is the total number of
	// violations.
	Broken     []string `json:"broken,omitempty"`
	Violations int      `json:"violations"`
	// Submissions counts the submitted keys by outcome.
	Submissions evidence.Submissions `json:"submissions"`
	LongestGap  time.Duration        `json:"longest_gap"`
	Outage      time.Duration        `json:"outage"` // unlike a gap, it may be short
	// Why explains a verdict of Invalid or Failed.
	Why   string `json:"why,omitempty"`
	Again string `json:"again"`
	Dir   string `json:"dir"`
}

// Config says how to run a matrix.
type Config struct {
	Cells []Cell
	// Trial is the template for all trials. Each cell sets the workload, nemeses, seed and
	// directory, and the log store unless Trial sets one.
	Trial runner.Config
	Seed  uint64
	Dir   string
	// Parallel is the number of concurrent trials. The default is 1.
	Parallel int
	// For is how long new cells are started. Running cells then finish. Zero means no limit.
	For time.Duration
	// Run runs one trial. The default is runner.Run.
	Run func(context.Context, runner.Config) (*runner.Summary, error)
	// Done, if set, is called with each finished row. Calls do not overlap.
	Done func(Row)
}

// Run runs the cells and returns their rows in order. If ctx ends first, it returns the rows of the
// cells that were started.
func Run(ctx context.Context, c Config) ([]Row, error) {
	if c.Run == nil {
		c.Run = runner.Run
	}
	seeds := rand.New(rand.NewPCG(c.Seed, 3<<32))
	rows := make([]Row, len(c.Cells))
	for i, cell := range c.Cells {
		cell.LogStore, cell.Secure = cmp.Or(c.Trial.LogStore, cell.LogStore), c.Trial.Secure || cell.Secure
		rows[i] = Row{Cell: cell, Seed: seeds.Uint64N(1 << 32)}
	}
	c.Parallel = max(c.Parallel, 1)
	slots := semaphore.NewWeighted(int64(c.Parallel))
	todo := make(chan int)
	var runners sync.WaitGroup
	var done sync.Mutex
	for range c.Parallel {
		runners.Go(func() {
			for i := range todo {
				c.cell(ctx, &rows[i], i, slots)
				done.Lock()
				if c.Done != nil && rows[i].Runs > 0 {
					c.Done(rows[i])
				}
				done.Unlock()
			}
		})
	}
	var over <-chan time.Time // nil: never
	if c.For > 0 {
		over = time.After(c.For)
	}
begin:
	for i := range rows {
		select {
		case todo <- i:
		case <-over:
			break begin
		case <-ctx.Done():
			break begin
		}
	}
	close(todo)
	runners.Wait()
	var ran []Row
	for _, r := range rows {
		if r.Runs > 0 {
			ran = append(ran, r)
		}
	}
	return ran, ctx.Err()
}

// maxRuns limits the runs of a cell. Only an inconclusive run is repeated.
const maxRuns = 2

// cell runs one cell. Its first run takes one of the slots. A repetition takes them all, because the
// load of other runs can be what made the first inconclusive.
func (c *Config) cell(ctx context.Context, r *Row, n int, slots *semaphore.Weighted) {
	for need := int64(1); r.Runs < maxRuns && slots.Acquire(ctx, need) == nil; need = int64(c.Parallel) {
		r.Runs++
		t := c.Trial
		t.Proxy = r.Proxy && !r.Secure
		t.Workload = r.Workload
		t.Nemeses = r.Nemeses
		t.LogStore = r.LogStore
		t.Secure = r.Secure
		t.Seed = r.Seed
		t.Time *= time.Duration(r.Runs) // most inconclusive runs were too short
		if r.Large {
			t.Nodes, t.NonVoter = 5, true
		}
		if len(r.Nemeses) == 0 {
			t.Mode = runner.Quiet
		}
		t.Dir = filepath.Join(c.Dir, fmt.Sprintf("%03d-%s-%d", n+1, r.Workload, r.Runs))
		r.Dir = t.Dir
		err := os.MkdirAll(t.Dir, 0o755)
		var s *runner.Summary
		if err == nil {
			s, err = c.Run(ctx, t)
		}
		slots.Release(need)
		if err == nil {
			err = s.Save()
		}
		if err != nil {
			r.Verdict, r.Why = Failed, err.Error()
			return
		}
		r.take(s)
		if r.Verdict == Held {
			if err := tidy(t.Dir); err != nil {
				r.Verdict, r.Why = Failed, err.Error()
			}
		}
		if r.Verdict != Invalid {
			return
		}
		if r.Runs < maxRuns {
			r.Seed++
		}
	}
}

func (r *Row) take(s *runner.Summary) {
	r.Seconds = s.Seconds
	r.Entries = s.Entries
	r.Faults = len(s.Faults)
	r.LongestGap, r.Outage = s.LongestGap, s.Outage.Length()
	r.Again = s.Again
	r.Submissions = s.Submissions
	r.Operations = 0
	r.Unknown = 0
	r.Violations = 0
	r.Broken = nil
	r.Why = ""
	for _, n := range s.Operations {
		r.Operations += n[history.OK]
		r.Unknown += n[history.Unknown]
	}
	for i := range s.Verdicts {
		if v := &s.Verdicts[i]; !v.Held() {
			r.Broken = append(r.Broken, v.ID)
			r.Violations += v.Total
		}
	}
	switch {
	case s.Violated():
		r.Verdict = Violated
	case len(s.Invalid) > 0:
		r.Verdict, r.Why = Invalid, s.Invalid[0]
	default:
		r.Verdict = Held
	}
}

// tidy removes the artifacts of a passed run, except for its summary and report. A nightly matrix
// would otherwise leave gigabytes.
func tidy(dir string) error {
	all, err := os.ReadDir(dir)
	for _, f := range all {
		if f.Name() != "summary.json" && f.Name() != "report.html" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, f.Name())))
		}
	}
	return err
}

// Totals sums the results of all rows.
type Totals struct {
	Cells      int `json:"cells"`
	Held       int `json:"held"`
	Violated   int `json:"violated"`
	Invalid    int `json:"invalid"`
	Failed     int `json:"failed"`
	Operations int `json:"operations"`
	Unknown    int `json:"unknown"`
	Entries    int `json:"entries"`
	Faults     int `json:"faults"`
	Violations int `json:"violations"`
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	Recovered  int `json:"recovered"`
}

// Sum adds rows up.
func Sum(rows []Row) (t Totals) {
	for _, r := range rows {
		t.Cells++
		switch r.Verdict {
		case Held:
			t.Held++
		case Violated:
			t.Violated++
		case Invalid:
			t.Invalid++
		default:
			t.Failed++
		}
		t.Operations += r.Operations
		t.Unknown += r.Unknown
		t.Entries += r.Entries
		t.Faults += r.Faults
		t.Violations += r.Violations
		t.Lost += r.Submissions.Lost
		t.Duplicated += r.Submissions.Duplicated
		t.Recovered += r.Submissions.Recovered
	}
	return t
}
