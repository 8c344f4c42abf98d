package simulation

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// Campaign runs the simulations for a range of seeds.
type Campaign struct {
	Runner *Runner
	Tier   string
	First  uint64
	Seeds  int
	// Keep, if set, edits each plan before it runs. It serves to repeat a shrunk plan.
	Keep func(*Plan) error
	// Shrink minimizes each failing plan.
	Shrink bool
	// Twice runs each plan a second time, to see whether the history is the same.
	Twice bool
	// Stop ends the campaign after this many failures. Zero means never.
	Stop int
	Note func(format string, args ...any)
}

// Totals is the result of a campaign.
type Totals struct {
	Tier    string         `json:"tier"`
	First   uint64         `json:"first"`
	Seeds   int            `json:"seeds"`
	Failed  int            `json:"failed"`
	Virtual time.Duration  `json:"virtual"` // sum of the simulated times
	CPU     time.Duration  `json:"cpu"`
	Real    time.Duration  `json:"real"`
	Entries int            `json:"entries"`
	Ops     int            `json:"ops"`
	Fired   map[string]int `json:"fired"`
	Checked map[string]int `json:"checked"`
	Acked   int            `json:"acked"`
	Writes  int            `json:"writes"`
	// Lost, Duplicated and Repeated are the sums of the plans' evidence.Submissions.
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	Repeated   int `json:"repeated"`
	// Checks has the cases and violations of each invariant, summed over all plans.
	Checks []evidence.Verdict `json:"checks"`
	// Twice counts the plans that ran twice, and Same those whose two histories were identical.
	Same  int `json:"same,omitempty"`
	Twice int `json:"twice,omitempty"`

	Failures []Failure `json:"failures,omitempty"`
}

// WriteCrashesHit is the key in Fired that counts how many of the write-crash faults met a write.
// It is not a fault of its own.
const WriteCrashesHit = "write-crash: fell"

// Failure describes a plan that failed.
type Failure struct {
	Seed   uint64  `json:"seed"`
	Why    string  `json:"why"`
	Seeds  int     `json:"seeds"` // seeds run so far, including this one
	Again  string  `json:"again"` // arguments that repeat it
	Result *Result `json:"result"`
	// The (shrunk) plan was rerun Tries times, and failed Repeats times.
	Repeats int `json:"repeats"`
	Tries   int `json:"tries"`
}

// ClusterHours returns the simulated time in hours.
func (t *Totals) ClusterHours() float64 { return t.Virtual.Hours() }

// PerMinute returns the number of seeds per minute of CPU time.
func (t *Totals) PerMinute() float64 {
	if t.CPU == 0 {
		return 0
	}
	return float64(t.Seeds) / t.CPU.Minutes()
}

// Run runs the seeds one after another.
func (c *Campaign) Run(ctx context.Context) (*Totals, error) {
	t := c.totals()
	begin := time.Now()
	defer func() { t.Real = time.Since(begin) }()
	said := begin
	for seed := c.First; seed < c.First+uint64(c.Seeds); seed++ {
		p, err := Generate(c.Tier, seed)
		if err == nil && c.Keep != nil {
			err = c.Keep(&p)
		}
		if err != nil {
			return t, err
		}
		r, err := c.Runner.Run(ctx, p)
		if err != nil {
			return t, err
		}
		t.add(r)
		if c.Twice {
			second, err := c.Runner.Run(ctx, p)
			if err != nil {
				return t, err
			}
			t.Twice++
			if second.Digest == r.Digest {
				t.Same++
			}
		}
		if r.Failed() {
			f, err := c.failure(ctx, r)
			if err != nil {
				return t, err
			}
			f.Seeds = t.Seeds
			t.Failures = append(t.Failures, f)
			if c.Stop > 0 && t.Failed >= c.Stop {
				return t, nil
			}
		}
		if time.Since(said) > 10*time.Second {
			said = time.Now()
			c.note("%d of %d seeds, %d failed, %.1f cluster-hours, %.0f seeds per CPU minute", t.Seeds, c.Seeds, t.Failed, t.ClusterHours(), t.PerMinute())
		}
	}
	return t, nil
}

func (c *Campaign) totals() *Totals {
	return &Totals{Tier: c.Tier, First: c.First, Fired: map[string]int{}, Checked: map[string]int{}}
}

func (c *Campaign) note(format string, args ...any) {
	if c.Note != nil {
		c.Note(format, args...)
	}
}

func (t *Totals) add(r *Result) {
	t.Seeds++
	t.Virtual += r.Virtual
	t.CPU += r.CPU
	t.Entries += r.Entries
	t.Ops += r.Ops
	t.Acked += r.Submissions.Acked
	t.Lost += r.Submissions.Lost
	t.Duplicated += r.Submissions.Duplicated
	t.Repeated += r.Submissions.Repeated
	for _, v := range r.Checks {
		t.addCheck(v)
	}
	for _, n := range r.Writes {
		t.Writes += n
	}
	for kind, n := range r.Fired {
		t.Fired[kind] += n
	}
	for id, n := range r.Checked {
		t.Checked[id] += n
	}
	if r.Failed() {
		t.Failed++
	}
}

func (t *Totals) addCheck(v evidence.Verdict) {
	rule, _, _ := strings.Cut(v.Rule, checker.NotChecked) // the exceptions differ from plan to plan
	i := slices.IndexFunc(t.Checks, func(c evidence.Verdict) bool { return c.ID == v.ID && c.Rule == rule })
	if i < 0 {
		i, t.Checks = len(t.Checks), append(t.Checks, evidence.Verdict{ID: v.ID, Rule: rule})
	}
	t.Checks[i].Count += v.Count
	t.Checks[i].Total += v.Total
}

// reruns is how often a failing plan is rerun to measure how reproducible it is.
const reruns = 5

// failure shrinks a plan that failed, and repeats it.
func (c *Campaign) failure(ctx context.Context, r *Result) (Failure, error) {
	c.note("seed %d: %s", r.Plan.Seed, r.Why())
	f := Failure{Seed: r.Plan.Seed, Why: r.Why(), Result: r, Tries: reruns}
	if c.Shrink {
		small, err := c.shrink(ctx, r)
		if err != nil {
			return f, err
		}
		f.Result, f.Why = small, small.Why()
	}
	f.Again = Arguments(f.Result.Plan)
	for range reruns {
		r, err := c.Runner.Run(ctx, f.Result.Plan)
		if err != nil {
			return f, err
		}
		if r.Failed() {
			f.Repeats++
		}
	}
	c.note("  again: %s (%d of %d runs failed)", f.Again, f.Repeats, f.Tries)
	return f, nil
}

// sameFailure reports whether two results violate a common invariant, or both ended in an error.
func sameFailure(a, b *Result) bool {
	if len(a.Broken) == 0 || len(b.Broken) == 0 {
		return a.Failed() && b.Failed() && (len(a.Broken) > 0) == (len(b.Broken) > 0)
	}
	for _, v := range a.Broken {
		for _, u := range b.Broken {
			if v.ID == u.ID {
				return true
			}
		}
	}
	return false
}
