package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// meterEvery is how often a meter samples the nodes' memory.
const meterEvery = 100 * time.Millisecond

// meter measures the nodes' resource usage during a point: peak memory, and log bytes and CPU time
// per completed task.
type meter struct {
	m         *machine
	before    *apiv1.ClusterStatusResponse
	cpu       float64
	stop      context.CancelFunc
	done      chan struct{}
	rss, anon float64
}

func (m *machine) meter(ctx context.Context) (*meter, error) {
	before, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	t := &meter{m: m, before: before, cpu: m.cpu(), done: make(chan struct{}), rss: -1, anon: -1}
	ctx, t.stop = context.WithCancel(ctx)
	go t.watch(ctx)
	return t, nil
}

func (t *meter) watch(ctx context.Context) {
	defer close(t.done)
	ticker := time.NewTicker(meterEvery)
	defer ticker.Stop()
	for {
		t.rss, t.anon = max(t.rss, t.m.rss(resourceusage.RSS)), max(t.anon, t.m.rss(resourceusage.AnonRSS))
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// read stops the meter and adds its measurements to values.
func (t *meter) read(ctx context.Context, values Values) error {
	t.stop()
	<-t.done
	after, err := t.m.status(ctx)
	if err != nil {
		return err
	}
	if t.rss >= 0 {
		values[keyRSS], values[keyAnon] = t.rss, t.anon
	}
	tasks := float64(after.GetCounters().GetCompletions() - t.before.GetCounters().GetCompletions())
	if tasks == 0 {
		return nil
	}
	if logged := after.GetLogBytes() - t.before.GetLogBytes(); after.GetLogBytes() > t.before.GetLogBytes() {
		values[keyLog] = float64(logged) / tasks
	}
	if cpu := t.m.cpu() - t.cpu; resourceusage.Available() && cpu > 0 {
		values[keyCPU] = cpu / tasks * 1e6
	}
	return nil
}

// quantile returns the q-quantile (0 to 1) of the spans, in milliseconds. It sorts them.
func quantile(spans []time.Duration, q float64) float64 {
	if len(spans) == 0 {
		return 0
	}
	slices.Sort(spans)
	return milliseconds(spans[min(int(q*float64(len(spans))), len(spans)-1)])
}

// median returns the middle value, or the upper of the two middle ones.
func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// relative is the unit of a rate that is divided by another rate.
const relative = "of its rate"

// ratios divides each element of a by that of b.
func ratios(a, b []float64) []float64 {
	all := make([]float64, len(a))
	for i := range a {
		all[i] = a[i] / b[i]
	}
	return all
}

// repeat calls round at least once, and until the durations that it returns add up to span.
func repeat(span time.Duration, round func() (time.Duration, error)) error {
	for {
		took, err := round()
		if span -= took; err != nil || span <= 0 {
			return err
		}
	}
}

// durations is like repeat, and returns the duration of each round.
func durations(span time.Duration, round func() (time.Duration, error)) (all []time.Duration, err error) {
	err = repeat(span, func() (time.Duration, error) {
		took, err := round()
		all = append(all, took)
		return took, err
	})
	return all, err
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// rate returns n per second.
func rate(n int, span time.Duration) float64 { return float64(n) / span.Seconds() }

// fsyncTime returns the median time of a 4 KiB write and fsync in dir, in milliseconds. This
// latency explains most of the other results.
func fsyncTime(dir string) (float64, error) {
	path := filepath.Join(dir, "fsync-probe")
	file, err := os.Create(path)
	if err != nil {
		return 0, fmt.Errorf("probe the disk: %w", err)
	}
	defer os.Remove(path)
	defer file.Close()
	var spans []time.Duration
	block := make([]byte, 4096)
	for range 50 {
		started := time.Now()
		if _, err := file.Write(block); err != nil {
			return 0, fmt.Errorf("probe the disk: %w", err)
		}
		if err := file.Sync(); err != nil {
			return 0, fmt.Errorf("probe the disk: %w", err)
		}
		spans = append(spans, time.Since(started))
	}
	return quantile(spans, 0.5), nil
}
