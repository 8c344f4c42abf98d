package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// The speed of a shared machine changes by tens of percent within minutes, so two runs in sequence
// cannot show a small difference. A comparison keeps three warm clusters: one of this binary and two
// of the other. They take short turns, in rotating order, and each ratio is between turns of one
// round. The two clusters of the other binary are the control pair. One round is still off by 10 to
// 20%, so rounds continue until their confidence interval is narrow enough.

const (
	// precision is the margin at which a comparison stops. A difference of 5% then lies outside the
	// interval about nine times in ten.
	precision = 0.03
	// minRounds keeps a few quiet seconds from ending a comparison.
	minRounds = 20
)

// Comparison relates a value to that of the other binary.
type Comparison struct {
	// Other is the value of the other binary.
	Other float64 `json:"other"`
	// Speedup is above 1 if this binary is better, for rates as for times. It is nil if no round had
	// measurable values.
	Speedup *Ratio `json:"speedup"`
	// Control is the speedup of the other binary over itself.
	Control *Ratio `json:"control"`
}

// contender is one cluster of a comparison, with the result of each round.
type contender struct {
	*machine
	rounds []*Result
}

// compare runs one workload on the nodes of this binary and of Config.Against.
func compare(ctx context.Context, config Config, w workload) (result *Result, err error) {
	var all []*contender
	for _, executable := range []string{"", config.Against, config.Against} {
		config.executable = executable
		m, remove, failed := warmMachine(ctx, config, w)
		if failed != nil {
			return nil, nameBinary(executable, failed)
		}
		defer func() { err = errors.Join(err, remove()) }()
		all = append(all, &contender{machine: m})
	}
	for round := range config.Rounds {
		for i := range all {
			c := all[(round+i)%len(all)]
			if err := awaitIdle(ctx, all); err != nil {
				return nil, err
			}
			r, err := c.run(ctx, w)
			if err != nil {
				return nil, nameBinary(c.executable, err)
			}
			c.rounds = append(c.rounds, r)
		}
		result = summarize(all[0].rounds, all[1].rounds, all[2].rounds)
		if result.Rounds >= minRounds && precise(result) {
			break
		}
	}
	return result, nil
}

func nameBinary(executable string, err error) error {
	if executable == "" {
		return err
	}
	return fmt.Errorf("on the nodes of %s: %w", executable, err)
}

const (
	idleSample  = 50 * time.Millisecond
	idleCPU     = 0.015 // seconds in a sample: more than one tick of the system's accounting
	idleTimeout = 10 * time.Second
)

// awaitIdle waits until the nodes have finished the flushes and compactions of the last turn, which
// would otherwise slow another cluster down.
func awaitIdle(ctx context.Context, all []*contender) error {
	cpu := func() (sum float64) {
		for _, c := range all {
			sum += c.cpu()
		}
		return sum
	}
	for range idleTimeout / idleSample {
		before := cpu()
		if err := sleep(ctx, idleSample); err != nil || cpu()-before < idleCPU {
			return err
		}
	}
	return nil
}

// summarize combines the rounds of the three clusters.
func summarize(own, other, control []*Result) *Result {
	last := own[len(own)-1]
	result := &Result{Workload: last.Workload, Rounds: len(own), ServerCPU: -1, ClientCPU: -1, ServerRSS: last.ServerRSS}
	for i, v := range last.Values {
		a, b, c := column(own, i), column(other, i), column(control, i)
		result.Values = append(result.Values, Value{v.Name, median(a), v.Unit})
		result.Comparisons = append(result.Comparisons, Comparison{
			Other:   median(slices.Concat(b, c)),
			Speedup: speedup(a, geometricMeans(b, c), v.Unit),
			Control: speedup(c, b, v.Unit),
		})
	}
	return result
}

// column returns the i-th value of each round.
func column(rounds []*Result, i int) (values []float64) {
	for _, r := range rounds {
		values = append(values, r.Values[i].Value)
	}
	return values
}

// geometricMeans combines two columns, round by round.
func geometricMeans(a, b []float64) []float64 {
	all := make([]float64, len(a))
	for i := range a {
		all[i] = math.Sqrt(a[i] * b[i])
	}
	return all
}

// speedup returns how much better a is than b.
func speedup(a, b []float64, unit string) *Ratio {
	if unit != relative && !strings.HasSuffix(unit, "/s") {
		a, b = b, a // a time
	}
	return estimateRatio(ratios(a, b))
}

// precise reports whether further rounds are needless. It depends on the width of the intervals and
// not on what they contain, so stopping favors neither binary. A 99th percentile rests on a few
// tasks per turn, and would never qualify.
func precise(result *Result) bool {
	for i, c := range result.Comparisons {
		if c.Speedup != nil && !c.Speedup.within(precision) && !strings.HasSuffix(result.Values[i].Name, "p99") {
			return false
		}
	}
	return true
}
