package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
)

// again is the command that repeats the run with its seed.
func (c *Config) again() string {
	words := []string{c.Program, "run", "--workload", c.Workload}
	if len(c.Nemeses) > 0 {
		words = append(words, "--nemesis", strings.Join(c.Nemeses, ","))
	}
	if c.Mode != Safety {
		words = append(words, "--mode", c.Mode)
	}
	if c.LogStore != "wal" {
		words = append(words, "--log-store", c.LogStore)
	}
	if c.NonVoter {
		words = append(words, "--non-voter")
	}
	if c.Proxy {
		words = append(words, "--proxy")
	}
	if c.Secure {
		words = append(words, "--secure")
	}
	if c.Race {
		words = append(words, "--race")
	}
	if c.Rate != workload.SteadyRate {
		words = append(words, fmt.Sprintf("--rate %d", c.Rate))
	}
	return strings.Join(words, " ") + fmt.Sprintf(" --nodes %d --workers %d --clients %d --time %v --seed %d", c.Nodes, c.Workers, c.Clients, c.Time, c.Seed)
}

// Summary is the result of a run.
type Summary struct {
	Workload string   `json:"workload"`
	Nemeses  []string `json:"nemeses"`
	Nodes    int      `json:"nodes"`
	Workers  int      `json:"workers"`
	LogStore string   `json:"log_store"`
	Seed     uint64   `json:"seed"`
	Seconds  float64  `json:"seconds"`

	Operations map[string]map[history.Outcome]int `json:"operations"`
	Entries    int                                `json:"entries"`
	Faults     []evidence.Fault                   `json:"faults"`
	Verdicts   []evidence.Verdict                 `json:"verdicts"`
	// Submissions counts the submitted keys by outcome.
	Submissions evidence.Submissions `json:"submissions"`
	// Invalid lists the reasons why the run is inconclusive, such as a fault without effect.
	Invalid []string `json:"invalid,omitempty"`
	// Gaps are the periods under load in which no operation succeeded.
	Gaps       []timeseries.Gap    `json:"gaps,omitempty"`
	LongestGap time.Duration       `json:"longest_gap"`
	Leaders    []timeseries.Leader `json:"leaders"`
	// Outage is the longest time without progress, as timeseries.Outage defines it.
	Outage timeseries.Gap `json:"outage"`
	// Recoveries holds the time from each healing to the next successful operation.
	Recoveries []timeseries.Recovery `json:"recoveries,omitempty"`
	Vitals     []evidence.NodeVitals `json:"vitals"`
	Mode       string                `json:"mode"`
	// Lag is the longest scheduling delay of the runner.
	Lag   time.Duration `json:"lag"`
	Again string        `json:"again"`
	Dir   string        `json:"dir"`
}

// Violated reports whether an invariant was broken.
func (s *Summary) Violated() bool {
	for i := range s.Verdicts {
		if !s.Verdicts[i].Held() {
			return true
		}
	}
	return false
}

// Report returns the summary as the input of a report.
func (s *Summary) Report() report.Run {
	return report.Run{
		Workload: s.Workload, Nemeses: s.Nemeses, Nodes: s.Nodes, Workers: s.Workers, LogStore: s.LogStore, Seed: s.Seed, Seconds: s.Seconds, Again: s.Again,
		Verdicts: s.Verdicts, Invalid: s.Invalid, Submissions: s.Submissions, Faults: s.Faults, Gaps: s.Gaps, Outage: s.Outage, Leaders: s.Leaders,
		Vitals: s.Vitals,
	}
}

// Save writes the summary to summary.json in the run's directory.
func (s *Summary) Save() error {
	data, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.Dir, "summary.json"), append(data, '\n'), 0o644)
}

func count(ops []history.Op) map[string]map[history.Outcome]int {
	n := map[string]map[history.Outcome]int{}
	for _, op := range ops {
		if n[op.Kind] == nil {
			n[op.Kind] = map[history.Outcome]int{}
		}
		n[op.Kind][op.Outcome]++
	}
	return n
}

// judge reads the stopped nodes' logs and checks everything.
func (t *trial) judge(ctx context.Context, took time.Duration) (*Summary, error) {
	var nodes []committedlog.Node
	for _, n := range t.site.Nodes {
		nodes = append(nodes, committedlog.Node{ID: n.ID, Data: n.Data, Archive: n.Archive, Applied: t.evidence.FinalIndex})
	}
	for _, f := range t.site.Formers {
		nodes = append(nodes, committedlog.Node{ID: f.ID, Data: f.Data, Archive: f.Archive, Applied: f.Applied, Left: true})
	}
	replay, err := committedlog.Read(ctx, nodes, false)
	if replay != nil {
		defer replay.Close()
	}
	if err != nil {
		return nil, err
	}
	replay.ReadDamaged(ctx, t.site.Damaged)
	t.evidence.Ledger = replay
	t.evidence.Ops = t.history.Ops()
	t.evidence.Duration = took
	for _, w := range t.site.Workers {
		for _, p := range w.Processes {
			began, stopped, ended := p.Life()
			t.evidence.Lives = append(t.evidence.Lives, evidence.Life{Worker: w.ID, PID: p.PID(), Began: began, Stopped: stopped, Ended: ended})
		}
	}
	t.experience = t.readExperience()
	if t.evidence.Output, err = t.readOutput(); err != nil {
		return nil, err
	}
	if t.evidence.Vitals, err = t.readVitals(); err != nil {
		return nil, err
	}
	s := t.summarize(took)
	return s, report.Write(filepath.Join(t.Dir, "report.html"), s.Report(), &t.evidence)
}

// summarize runs the checkers on the evidence.
func (t *trial) summarize(took time.Duration) *Summary {
	s := &Summary{
		Workload: t.Workload, Nemeses: t.Nemeses, Nodes: t.Nodes, Workers: t.Workers, LogStore: t.LogStore, Seed: t.Seed, Seconds: took.Seconds(),
		Operations: count(t.evidence.Ops), Entries: len(t.evidence.Ledger.Entries), Faults: t.evidence.Faults, Dir: t.Dir,
		Again: t.again(),
	}
	s.Recoveries = timeseries.Recoveries(t.evidence.Ops, t.evidence.Faults, t.evidence.Load)
	if t.Mode == Safety && len(t.nemeses) > 0 {
		t.evidence.Settled = append(t.evidence.Settled, recovered(s.Recoveries))
	}
	s.Mode = t.Mode
	s.Vitals = t.evidence.Vitals
	s.Lag = t.evidence.Lag
	s.Verdicts = append(append(t.evidence.Settled, checker.Check(&t.evidence)...), t.work.Check(&t.evidence)...)
	s.Gaps = timeseries.Gaps(t.evidence.Ops, t.evidence.Faults, t.evidence.Load)
	s.Verdicts = append(s.Verdicts, t.steady(s.Gaps)...)
	s.Verdicts = append(s.Verdicts, t.experience.verdicts()...)
	s.Submissions = t.evidence.Submissions
	s.Invalid = append(t.validity(), t.experience.Undecided...)
	s.LongestGap = timeseries.Longest(s.Gaps)
	s.Outage = timeseries.Outage(t.evidence.Ops, timeseries.Completions(t.evidence.Ledger.Entries, t.evidence.Start), t.evidence.Faults, t.evidence.Load)
	s.Leaders = timeseries.Leaders(t.evidence.Ledger.Entries, t.evidence.Samples, t.evidence.Start)
	return s
}

// validity returns the reasons why the run is inconclusive, if any.
func (t *trial) validity() (why []string) {
	ok := 0
	for _, op := range t.evidence.Ops {
		if op.Outcome == history.OK {
			ok++
		}
	}
	if ok < minOps {
		why = append(why, "only "+strconv.Itoa(ok)+" operations succeeded, which is too little load for a verdict")
	}
	if starved := checker.Starved(&t.evidence); t.Mode == Quiet && starved != "" {
		why = append(why, "cannot check that the leader is stable: "+starved)
	}
	if t.work.Weak != nil {
		why = append(why, t.work.Weak(&t.evidence)...)
	}
	struck := map[string]bool{}
	for _, f := range t.evidence.Faults {
		struck[f.Nemesis] = struck[f.Nemesis] || f.Effect != ""
	}
	for _, n := range t.nemeses {
		if !struck[n.Name] {
			why = append(why, "nemesis "+n.Name+" had no observable effect: increase --time")
		}
	}
	return why
}
