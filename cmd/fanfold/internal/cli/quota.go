package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// ParseBudget parses jobs=N,bytes=SIZE, or none.
func ParseBudget(text string) (*apiv1.Budget, error) {
	b := new(apiv1.Budget)
	if text == "none" {
		return b, nil
	}
	err := ParseLimits("the budget", text, func(key, value string) (limit uint64, err error) {
		switch key {
		case "jobs":
			limit, err = ParseCount(value)
			b.Jobs = limit
		case "bytes":
			limit, err = output.ParseBytes(value)
			b.Bytes = limit
		default:
			return 0, exit.Usagef("unknown budget key %q: use jobs or bytes", key)
		}
		return limit, err
	})
	if err == nil && b.GetJobs() == 0 && b.GetBytes() == 0 {
		err = exit.Usagef("invalid budget: expected jobs=N, bytes=SIZE, both separated by a comma, or none")
	}
	return b, err
}

// ParseLimits calls f for each pair in a comma-separated list of key=value pairs. f returns the
// parsed limit, which must be positive. what names the list in errors.
func ParseLimits(what, list string, f func(key, value string) (limit uint64, err error)) error {
	for _, pair := range strings.FieldsFunc(list, func(c rune) bool { return c == ',' }) {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return exit.Usagef("%s: %q is not NAME=VALUE", what, pair)
		}
		limit, err := f(key, value)
		if err == nil && limit == 0 {
			err = errors.New("the limit must be positive; omit it for no limit")
		}
		if err != nil {
			if code, _ := exit.Of(err); code == exit.Usage {
				return err
			}
			return exit.Usagef("%s: %s: %v", what, pair, err)
		}
	}
	return nil
}

// ParseCount parses a whole number.
func ParseCount(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		err = errors.New("expected a whole number, such as 100000")
	}
	return n, err
}

// ParseRate parses N/PERIOD. A period without a number means one unit, as in 10/s.
func ParseRate(flag, text string) (n uint64, ms int64, err error) {
	count, period, ok := strings.Cut(text, "/")
	if ok {
		n, err = strconv.ParseUint(count, 10, 64)
	}
	if ok && err == nil && n == 0 {
		return 0, 0, exit.With(exit.Usage, "to stop all tasks, use `fanfold queue pause`",
			fmt.Errorf("invalid %s %q: N must be at least 1", flag, text))
	}
	if !ok || err != nil {
		return 0, 0, exit.Usagef("invalid %s %q: expected N/PERIOD, such as 100/1m", flag, text)
	}
	if period != "" && (period[0] < '0' || period[0] > '9') {
		period = "1" + period
	}
	d, err := userinput.ParseDuration(period)
	if err != nil || d < time.Millisecond {
		return 0, 0, exit.Usagef("invalid %s %q: period %q must be a duration of at least 1ms, such as 1m",
			flag, text, period)
	}
	return n, d.Milliseconds(), nil
}

// BudgetText formats a quota on jobs and bytes.
func BudgetText(b *apiv1.Budget) string {
	return cmp.Or(strings.Join(limitTexts(b.GetJobs(), b.GetBytes()), ", "), "none")
}

// RetentionText formats a retention policy.
func RetentionText(r *apiv1.Retention) string {
	age := "default age"
	if r.GetAgeMs() > 0 {
		age = output.Millis(r.GetAgeMs())
	}
	return strings.Join(append([]string{age}, limitTexts(r.GetCount(), r.GetBytes())...), ", ")
}

// limitTexts formats the limits that are not 0.
func limitTexts(jobs, bytes uint64) (texts []string) {
	if jobs > 0 {
		texts = append(texts, fmt.Sprintf("%d jobs", jobs))
	}
	if bytes > 0 {
		texts = append(texts, output.Bytes(int64(bytes)))
	}
	return texts
}
