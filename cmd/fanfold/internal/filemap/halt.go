package filemap

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Amount is a number of inputs: a count, or a percentage of all. The zero value is none.
type Amount struct {
	count   int
	percent float64
}

// ParseAmount parses a count such as 10, or a percentage such as 90%.
func ParseAmount(text string) (Amount, error) {
	if share, ok := strings.CutSuffix(text, "%"); ok {
		if n, err := strconv.ParseFloat(share, 64); err == nil && n >= 0.1 && n <= 100 {
			return Amount{percent: n}, nil
		}
	} else if n, err := strconv.ParseUint(text, 10, 32); err == nil && n > 0 {
		return Amount{count: int(min(n, math.MaxInt32))}, nil
	}
	return Amount{}, errors.New("expected a count of at least 1, or a percentage from 0.1% to 100%")
}

// of returns the amount as a count out of total inputs, rounded up.
func (a Amount) of(total int) int {
	return a.count + int(math.Ceil(a.percent*float64(total)/100-1e-9))
}

// Halt is GNU parallel's --halt. The zero value never halts.
type Halt struct {
	Soon  bool   // let running commands finish
	On    string // fail, success or done
	After Amount
}

// ParseHalt parses "never", or a condition such as "now,fail=1".
func ParseHalt(text string) (h Halt, err error) {
	if long, ok := map[string]string{"0": "never", "1": "soon,fail=1", "2": "now,fail=1"}[text]; ok {
		text = long
	}
	if text == "never" {
		return h, nil
	}
	when, condition, _ := strings.Cut(text, ",")
	on, amount, _ := strings.Cut(condition, "=")
	if (when != "now" && when != "soon") || (on != "fail" && on != "success" && on != "done") {
		return h, errors.New("expected now or soon, a comma, and fail=N, success=N or done=N, as in now,fail=1")
	}
	h.Soon, h.On = when == "soon", on
	h.After, err = ParseAmount(amount)
	return h, err
}

// halter applies --halt to one run. Its fields are guarded by runner.mu.
type halter struct {
	outcomes int
	running  int
	halted   bool          // no further command starts
	cancel   chan struct{} // receives a value when the job is to be canceled
}

// countOutcome counts the final outcome of an input, "success" or "fail", toward --halt.
func (r *runner) countOutcome(outcome string) {
	if r.Halt.On == outcome || r.Halt.On == "done" {
		r.outcomes++
		r.halted = r.outcomes >= r.Halt.After.of(len(r.in.list))
		r.haltIfDue()
	}
}

func (r *runner) haltIfDue() {
	if r.halted && (!r.Halt.Soon || r.running == 0) {
		select {
		case r.cancel <- struct{}{}:
		default:
		}
	}
}
