package demo

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

// topWords is how many of the most frequent words are shown.
const topWords = 10

func (r *run) reportWords(counts map[string]uint64, index map[string][]int) {
	words := slices.Collect(maps.Keys(counts))
	slices.SortFunc(words, func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	r.note("The %d most frequent words:", min(topWords, len(words)))
	for _, word := range words[:min(topWords, len(words))] {
		r.note("  %9d  %-16s in %d file(s)", counts[word], truncateWord(word), len(index[word]))
	}
}

// reportOutage prints the failover times, if the leader was killed.
func (r *run) reportOutage() {
	o := r.monitor.takeOutage()
	if o == nil {
		return
	}
	if o.leaderAt.IsZero() {
		r.note("Failover: no new leader was seen after %s was killed", o.killed)
		return
	}
	text := fmt.Sprintf("Failover: %s became leader %s after the kill", o.leader, ms(o.leaderAt.Sub(o.killedAt)))
	if o.progressAt.IsZero() {
		r.note("%s; all tasks were done by then", text)
		return
	}
	r.note("%s, and the first result was accepted %s after the kill; no result was accepted for %s",
		text, ms(o.progressAt.Sub(o.killedAt)), ms(o.progressAt.Sub(later(o.lastBefore, o.killedAt))))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func ms(d time.Duration) string { return fmt.Sprintf("%d ms", d.Milliseconds()) }

// reportCounters prints how the cluster's counters have changed during the round.
func (r *run) reportCounters(ctx context.Context, before *apiv1.Counters) error {
	now, err := r.counters(ctx)
	if err != nil {
		return err
	}
	r.note("Attempts: %d started, %d results accepted, %d lost in worker crashes, %d failed, %d released; %d "+
		"stale results rejected",
		now.GetGrants()-before.GetGrants(), now.GetCompletions()-before.GetCompletions(), now.GetCrashes()-before.GetCrashes(),
		now.GetFailures()-before.GetFailures(), now.GetReleases()-before.GetReleases(), now.GetStale()-before.GetStale())
	if n := now.GetDuplicates() - before.GetDuplicates(); n > 0 {
		r.note("          %d results were sent twice because the first acknowledgment was lost, and were counted once", n)
	}
	return nil
}

// counters returns the leader's counters, which include everything that has been acknowledged.
func (r *run) counters(ctx context.Context) (*apiv1.Counters, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		leader, err := r.cluster.AwaitLeader(ctx)
		if err != nil {
			return nil, err
		}
		if status, err := r.cluster.StatusAt(ctx, leader.API); err == nil {
			return status.GetCounters(), nil
		}
	}
}
