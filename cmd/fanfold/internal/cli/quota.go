package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// MergeBudget applies jobs=N,bytes=SIZE to a quota, which may be nil. none removes both limits.
func MergeBudget(old *apiv1.Budget, text string) (*apiv1.Budget, error) {
	if text == "none" {
		return new(apiv1.Budget), nil
	}
	if strings.Trim(text, ",") == "" {
		return nil, exit.Usagef("invalid budget: expected jobs=N, bytes=SIZE, both separated by a comma, or none")
	}
	b := &apiv1.Budget{Jobs: old.GetJobs(), Bytes: old.GetBytes()}
	return b, MergeLimits("the budget", text, []Limit{
		{Key: "jobs", Value: &b.Jobs, Parse: ParseCount, Unset: "none"},
		{Key: "bytes", Value: &b.Bytes, Parse: output.ParseBytes, Unset: "none"},
	})
}

// Limit is one key of a list of limits.
type Limit struct {
	Key   string
	Value *uint64
	Parse func(string) (uint64, error)
	Unset string // the word for 0
}

// MergeLimits sets the limits that a comma-separated list of key=value pairs names, and leaves the
// others. what names the list in errors.
func MergeLimits(what, list string, limits []Limit) error {
	for _, pair := range strings.FieldsFunc(list, func(c rune) bool { return c == ',' }) {
		key, text, ok := strings.Cut(pair, "=")
		if !ok {
			return exit.Usagef("%s: %q is not NAME=VALUE", what, pair)
		}
		at := slices.IndexFunc(limits, func(l Limit) bool { return l.Key == key })
		if at < 0 {
			var keys []string
			for _, l := range limits {
				keys = append(keys, l.Key)
			}
			return exit.Usagef("%s: unknown key %q: use %s", what, key, strings.Join(keys, ", "))
		}
		limit := limits[at]
		if text == limit.Unset {
			*limit.Value = 0
			continue
		}
		n, err := limit.Parse(text)
		if err == nil && n == 0 {
			err = fmt.Errorf("the limit must be positive; %s=%s removes it", key, limit.Unset)
		}
		if err != nil {
			return exit.Usagef("%s: %s: %v", what, pair, err)
		}
		*limit.Value = n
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
