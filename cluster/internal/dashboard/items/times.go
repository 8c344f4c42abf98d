package items

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// Reading a million attempts takes a second or two, so each Look reads for readTime, and the
	// next one continues.
	readTime     = 20 * time.Millisecond
	readInterval = 900 * time.Millisecond // regardless of how many pages show the map
)

// edges are the bucket boundaries of the histogram, in milliseconds.
var edges = []int64{1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 60_000, 300_000, 1_800_000, 7_200_000}

// Bar counts the items that took at least From and less than To milliseconds. A To of 0 means no
// upper limit.
type Bar struct {
	From, To int64
	Items    uint64
}

// Times is the distribution of the run times of successful attempts.
type Times struct {
	Items   uint64 // number of items read
	Sum     int64  // total, in milliseconds
	Half    int64  // median, accurate to about 6%
	Most95  int64  // 95th percentile
	Bars    []Bar  // without empty bars at either end
	Slowest []*apiv1.Attempt
	Most    uint64 // items in the highest bar
}

// Clock reads the run times of one map incrementally. While the map runs, it starts over after each
// pass, because more items may have finished. It is safe for concurrent use.
type Clock struct {
	mu      sync.Mutex
	last    time.Time // end of the last read
	token   string
	current sums  // the current pass
	whole   *sums // the last complete pass
	final   bool  // whole started after the map had ended
	ended   bool  // the current pass started after the map had ended
}

type sums struct {
	bars    [32]uint64 // only the first len(edges)+1 are used
	fine    [64 * finePerDouble]uint32
	sum     int64
	items   uint64
	slowest []*apiv1.Attempt
}

// Look continues reading, and returns the times known so far. ended says that no item is running
// any more.
func (c *Clock) Look(ctx context.Context, api statusview.TaskAPI, job, namespace, step string, ended bool) (Times, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ended {
		c.final = false // the map may have been retried
	}
	if time.Since(c.last) < readInterval || c.final {
		return c.times(), nil
	}
	q := &apiv1.ListAttemptsRequest{
		Id: job, Namespace: namespace, Step: step,
		PageSize: statusview.TaskPageSize, Consistency: apiv1.Consistency_CONSISTENCY_STALE,
	}
	for end := time.Now().Add(readTime); time.Now().Before(end); {
		if c.token == "" {
			c.current, c.ended = sums{}, ended
		}
		q.PageToken = c.token
		res, err := api.ListAttempts(ctx, q)
		if err != nil {
			return Times{}, err
		}
		for _, a := range res.GetAttempts() {
			if a.GetState() == "SUCCESS" {
				c.current.add(a)
			}
		}
		c.token = res.GetNextPageToken()
		if c.token == "" {
			whole := c.current
			c.whole, c.final = &whole, c.ended
			break
		}
	}
	c.last = time.Now()
	return c.times(), nil
}

func (s *sums) add(a *apiv1.Attempt) {
	took := a.GetEndedMs() - a.GetBeganMs()
	i, exact := slices.BinarySearch(edges, took)
	if exact {
		i++
	}
	s.bars[i]++
	s.fine[fineOf(took)]++
	s.sum += max(0, took)
	s.items++
	if len(s.slowest) < statusview.MaxSlowest || took > runTime(s.slowest[len(s.slowest)-1]) {
		s.slowest = append(s.slowest, a)
		slices.SortStableFunc(s.slowest, func(x, y *apiv1.Attempt) int { return cmp.Compare(runTime(y), runTime(x)) })
		s.slowest = s.slowest[:min(len(s.slowest), statusview.MaxSlowest)]
	}
}

// finePerDouble is the number of quantile buckets for each doubling of the time.
const finePerDouble = 16

// fineOf returns the index of a time in sums.fine.
func fineOf(ms int64) int {
	if ms < finePerDouble {
		return int(max(0, ms))
	}
	n := bits.Len64(uint64(ms)) - bits.Len(finePerDouble)
	return n*finePerDouble + int(ms>>n)
}

// quantile returns the time that the given percentage of items did not exceed.
func (s *sums) quantile(percent uint64) int64 {
	left := (s.items*percent + 99) / 100
	for i, items := range s.fine {
		if left <= uint64(items) {
			if i < 2*finePerDouble {
				return int64(i)
			}
			n := i/finePerDouble - 1
			return (int64(i-n*finePerDouble)+1)<<n - 1
		}
		left -= uint64(items)
	}
	return 0
}

func runTime(a *apiv1.Attempt) int64 { return a.GetEndedMs() - a.GetBeganMs() }

// times returns the result of the current or the last complete pass, whichever has more items.
func (c *Clock) times() Times {
	s := &c.current
	if c.whole != nil && c.whole.items >= s.items {
		s = c.whole
	}
	t := Times{Items: s.items, Sum: s.sum, Half: s.quantile(50), Most95: s.quantile(95), Slowest: slices.Clone(s.slowest)}
	for i := range len(edges) + 1 {
		b := Bar{Items: s.bars[i]}
		if i > 0 {
			b.From = edges[i-1]
		}
		if i < len(edges) {
			b.To = edges[i]
		}
		t.Most = max(t.Most, b.Items)
		if b.Items > 0 || len(t.Bars) > 0 {
			t.Bars = append(t.Bars, b)
		}
	}
	for n := len(t.Bars); n > 0 && t.Bars[n-1].Items == 0; n-- {
		t.Bars = t.Bars[:n-1]
	}
	return t
}
