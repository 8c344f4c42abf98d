// Package bulkwarning combines the warnings of a bulk dry run, which shows only one of them. A
// node does that within a page, and its client across the pages. Each warning has the form
// "job ID: TEXT", or is "".
package bulkwarning

import (
	"cmp"
	"slices"
	"strings"
)

const (
	othersIntro = ". `fanfold job retry ID --dry-run` shows the warnings of others, such as "
	maxOthers   = 10
)

// IfCompensated begins the TEXT for a job that is rejected until its compensation has finished.
const IfCompensated = "once its compensation has finished, "

// Combine returns the warning that stands for both. If isRetry, it also names other jobs.
func Combine(earlier, later string, isRetry bool) string {
	if isRetry {
		return merge(earlier, later)
	}
	return pick(earlier, later)
}

// pick returns the later warning, unless the earlier one weighs more.
func pick(earlier, later string) string {
	if later == "" || (earlier != "" && weight(later) < weight(earlier)) {
		return earlier
	}
	return later
}

// merge is pick, but its result also names other jobs that have a warning, harmful ones first. The
// warnings of retries differ in weight, as for a fork that has failed and one that has paid. Both
// arguments may be results of merge.
func merge(earlier, later string) string {
	if earlier == "" || later == "" {
		return cmp.Or(earlier, later)
	}
	shown, hidden := later, earlier
	if pick(earlier, later) == earlier {
		shown, hidden = earlier, later
	}
	text, kept := split(shown)
	_, added := split(hidden)
	others := slices.Concat([]string{jobOf(hidden)}, interleave(added, kept))
	if weight(hidden) < weight(shown) { // the others that it names weigh no more
		others = slices.Concat(kept, []string{jobOf(hidden)}, added)
	}
	return text + othersIntro + strings.Join(others[:min(len(others), maxOthers)], ", ")
}

func split(warning string) (text string, others []string) {
	text, list, found := strings.CutLast(warning, othersIntro)
	if !found {
		return warning, nil
	}
	return text, strings.Split(list, ", ")
}

func jobOf(warning string) string {
	head, _, _ := strings.Cut(warning, ": ")
	return strings.TrimPrefix(head, "job ")
}

// interleave keeps the first items of both lists near the front.
func interleave(a, b []string) (both []string) {
	for i := range max(len(a), len(b)) {
		if i < len(a) {
			both = append(both, a[i])
		}
		if i < len(b) {
			both = append(both, b[i])
		}
	}
	return both
}

// weight orders the warnings by the harm that the operation does. It relies on the order of
// fsm.RetryEffects, which has the lighter ones last.
func weight(warning string) int {
	const failsAgain, harmsLater, harms = 0, 1, 2
	_, text, _ := strings.Cut(warning, ": ")
	switch {
	case strings.HasPrefix(text, "this retry keeps the value that "):
		return failsAgain
	case strings.HasPrefix(text, IfCompensated), strings.HasPrefix(text, "this retry cannot resume "):
		return harmsLater
	}
	return harms
}
