// Package benchlib holds the measurement code that the Go peers share. Each peer runs the workload
// that its argument names, and prints one line of JSON.
package benchlib

import (
	"encoding/json"
	"fmt"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Task is the 200-byte JSON payload of every single task.
type Task struct {
	ID    int    `json:"id"`
	Kind  string `json:"kind"`          // "noop", "step", "map", "reduce"
	Group int    `json:"group"`         // chain or round
	Step  int    `json:"step"`          // chain step
	TS    int64  `json:"ts"`            // submit time, ns
	Pad   string `json:"pad,omitempty"` // padding to 200 bytes
	Extra string `json:"extra,omitempty"`
}

// Payload pads t to 200 bytes of JSON.
func Payload(t Task) Task {
	t.Pad = ""
	b, _ := json.Marshal(t)
	if n := 200 - len(b) - len(`,"pad":""`); n > 0 {
		t.Pad = strings.Repeat("x", n)
	}
	return t
}

// JSON returns Payload(t) encoded as JSON.
func JSON(t Task) []byte { b, _ := json.Marshal(Payload(t)); return b }

// M holds a workload's results by name.
type M map[string]any

// Emit prints one line of JSON.
func Emit(m M) {
	b, _ := json.Marshal(m)
	fmt.Println(string(b))
}

// Env returns the value of an environment variable, or def if it is empty.
func Env(k, def string) string {
	if v := os.Getenv(k); v != "" {
		return v
	}
	return def
}

// Log writes to standard error.
func Log(f string, a ...any) { fmt.Fprintf(os.Stderr, f+"\n", a...) }

// Must stops the program if its argument is a non-nil error.
func Must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "fatal:", err)
		os.Exit(1)
	}
}

// R rounds to three decimal places.
func R(f float64) float64 { return float64(int64(f*1000+0.5)) / 1000 }

// Pct returns the q-quantile of ms.
func Pct(ms []float64, q float64) float64 {
	if len(ms) == 0 {
		return -1
	}
	s := append([]float64(nil), ms...)
	sort.Float64s(s)
	i := int(q * float64(len(s)))
	if i >= len(s) {
		i = len(s) - 1
	}
	return R(s[i])
}

// Since returns the time since t in milliseconds.
func Since(t time.Time) float64 { return float64(time.Since(t).Nanoseconds()) / 1e6 }

// Run calls f(i) for i in [0,n) from c goroutines until done or limit has passed.
// It returns how many succeeded, how many failed, and the time taken.
func Run(c, n int, limit time.Duration, f func(i int) error) (ok, bad int, el time.Duration) {
	var next, good, failed atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for g := 0; g < c; g++ {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for time.Since(start) < limit {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := f(i); err != nil {
					if failed.Add(1) < 4 {
						Log("op: %v", err)
					}
				} else {
					good.Add(1)
				}
			}
		}()
	}
	wg.Wait()
	return int(good.Load()), int(failed.Load()), time.Since(start)
}

// WaitFor calls f every 5 ms until it returns true or the limit has passed.
func WaitFor(limit time.Duration, f func() bool) bool {
	end := time.Now().Add(limit)
	for !f() {
		if time.Now().After(end) {
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
	return true
}

// Rec collects latencies. It is safe for concurrent use.
type Rec struct {
	mu sync.Mutex
	ms []float64
}

// Add adds one latency in ms.
func (r *Rec) Add(ms float64) { r.mu.Lock(); r.ms = append(r.ms, ms); r.mu.Unlock() }

// Get returns a copy of the latencies.
func (r *Rec) Get() []float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]float64(nil), r.ms...)
}

// OpenLoop calls f(i) at rate per second for d, each in its own goroutine, and
// returns how many it started.
func OpenLoop(rate int, d time.Duration, f func(i int)) int {
	start := time.Now()
	n := int(float64(rate) * d.Seconds())
	var wg sync.WaitGroup
	for i := 0; i < n; i++ {
		if w := time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(rate))); w > 0 {
			time.Sleep(w)
		}
		wg.Add(1)
		go func() { defer wg.Done(); f(i) }()
	}
	wg.Wait()
	return n
}

// Steps summarizes the intervals between consecutive steps. at[chain] holds a chain's step times in
// nanoseconds, with 0 for a missing step.
func Steps(at [][]int64) (p50, p99 float64) {
	var ms []float64
	for _, c := range at {
		for i := 1; i < len(c); i++ {
			if c[i] > 0 && c[i-1] > 0 {
				ms = append(ms, float64(c[i]-c[i-1])/1e6)
			}
		}
	}
	return Pct(ms, .5), Pct(ms, .99)
}

// RecordedSteps is the number of steps in each function of W6.
const RecordedSteps = 100

// Functions is W6. 64 clients each run one durable function after another for ten seconds, after
// one second of warm-up. run returns the sum of a function's step results, each of which is 1.
func Functions(how string, run func(Task) (sum int, err error)) M {
	one := func(i int) error {
		sum, err := run(Payload(Task{ID: i, Kind: "function", TS: 1}))
		if err == nil && sum != RecordedSteps {
			err = fmt.Errorf("the steps add up to %d", sum)
		}
		return err
	}
	Run(64, 1<<30, time.Second, one)
	ok, bad, el := Run(64, 1<<30, 10*time.Second, one)
	var alone []float64
	for range 5 {
		t := time.Now()
		Must(one(0))
		alone = append(alone, Since(t)/RecordedSteps)
	}
	return M{"functions": ok, "failed": bad, "recorded_steps_per_s": R(float64(ok*RecordedSteps) / el.Seconds()),
		"recorded_step_ms": Pct(alone, .5), "how": how}
}
