package items

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Slowest merges the slowest finished attempts with running ones, which count with their time so far.
func Slowest(finished, running []*apiv1.Attempt, nowMS int64) []*apiv1.Attempt {
	took := func(a *apiv1.Attempt) int64 { return cmp.Or(a.GetEndedMs(), nowMS) - a.GetBeganMs() }
	all := slices.Clone(running)
	for _, a := range finished {
		if !slices.ContainsFunc(running, func(r *apiv1.Attempt) bool { return r.GetShard() == a.GetShard() }) {
			all = append(all, a)
		}
	}
	slices.SortStableFunc(all, func(a, b *apiv1.Attempt) int { return cmp.Compare(took(b), took(a)) })
	return all[:min(len(all), statusview.MaxSlowest)]
}
