package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// These functions mirror peers/benchlib, so that Fanfold is timed like the other systems.

// line is the JSON object that a workload prints.
type line map[string]any

func (l line) print(w io.Writer) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\n", data)
	return err
}

// rounded rounds a non-negative v to three decimal places.
func rounded(v float64) float64 { return float64(int64(v*1000+0.5)) / 1000 }

// quantile returns the rounded q-quantile of values, or -1 if there are none.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return -1
	}
	sorted := slices.Sorted(slices.Values(values))
	return rounded(sorted[min(int(q*float64(len(sorted))), len(sorted)-1)])
}

// since returns the time since t in milliseconds.
func since(t time.Time) float64 { return float64(time.Since(t).Nanoseconds()) / 1e6 }

// spread calls f(i) for i in [0,n) from c goroutines until all are done or limit has passed.
func spread(c, n int, limit time.Duration, f func(i int) error) (ok, failed int, took time.Duration) {
	var next, good, bad atomic.Int64
	var all sync.WaitGroup
	started := time.Now()
	for range c {
		all.Go(func() {
			for time.Since(started) < limit {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := f(i); err == nil {
					good.Add(1)
				} else if bad.Add(1) < 4 {
					fmt.Fprintln(os.Stderr, "op:", err)
				}
			}
		})
	}
	all.Wait()
	return int(good.Load()), int(bad.Load()), time.Since(started)
}

// paced calls f(i) rate times per second for span, each time in a new goroutine. It waits for the
// calls, and returns their number.
func paced(rate int, span time.Duration, f func(i int)) int {
	started := time.Now()
	n := int(float64(rate) * span.Seconds())
	var all sync.WaitGroup
	for i := range n {
		time.Sleep(time.Until(started.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		all.Go(func() { f(i) })
	}
	all.Wait()
	return n
}

// poll calls f every 5 ms until it returns true. It returns false if limit passes first.
func poll(limit time.Duration, f func() bool) bool {
	for end := time.Now().Add(limit); !f(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
