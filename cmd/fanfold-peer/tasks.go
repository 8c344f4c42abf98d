package main

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Task is the harness's payload: 200 bytes of JSON.
type Task struct {
	ID    int    `json:"id"`
	Kind  string `json:"kind"`
	Group int    `json:"group"` // number of the chain or round
	Step  int    `json:"step"`
	TS    int64  `json:"ts"` // submit time in Unix nanoseconds
	Pad   string `json:"pad,omitempty"`
}

// payload sets a task's timestamp, and pads it to 200 bytes of JSON.
func payload(t Task) Task {
	t.TS, t.Pad = time.Now().UnixNano(), ""
	empty, err := json.Marshal(t)
	if err != nil {
		panic(err) // a struct of numbers and strings always encodes
	}
	if missing := 200 - len(empty) - len(`,"pad":""`); missing > 0 {
		t.Pad = strings.Repeat("x", missing)
	}
	return t
}

// OK is a small result.
type OK struct {
	OK bool `json:"ok"`
}

// steps is the number of steps in a chain.
const steps = 10

var (
	noop = sdk.Declare[Task, OK]("peer.noop")
	step = sdk.Declare[Task, Task]("peer.step")
	each = sdk.NewTask("peer.map", func(context.Context, Task) (int, error) { return 1, nil })
	fold = sdk.Declare[[]int, int]("peer.reduce")

	chain = sdk.NewWorkflow("peer.chain", func(t sdk.Ref[Task]) sdk.Ref[Task] {
		for range steps {
			t = sdk.Then(t, step)
		}
		return t
	})
	mapped = sdk.NewWorkflow("peer.mapreduce", func(items sdk.Ref[[]Task]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(items, each), fold, sdk.FanIn(1000))
	})
)

// recorder collects the times that the handlers observe.
type recorder struct {
	mu      sync.Mutex // guards the fields below
	latency []float64  // time from submit to the noop handler, in milliseconds
	at      [][]int64  // when each step of each chain ran, in Unix nanoseconds
	ended   chan int   // receives a chain's number when its last step runs
}

func newRecorder() *recorder { return &recorder{} }

func (s *recorder) tasks() []sdk.Registrable {
	return []sdk.Registrable{
		noop.Bind(func(_ context.Context, t Task) (OK, error) {
			took := float64(time.Now().UnixNano()-t.TS) / 1e6
			s.mu.Lock()
			s.latency = append(s.latency, took)
			s.mu.Unlock()
			return OK{true}, nil
		}),
		step.Bind(func(_ context.Context, t Task) (Task, error) {
			now := time.Now().UnixNano()
			s.mu.Lock()
			s.at[t.Group][t.Step] = now
			s.mu.Unlock()
			if t.Step == steps-1 {
				s.ended <- t.Group
			}
			t.Step++
			return t, nil
		}),
		each,
		function,
		fold.Bind(func(_ context.Context, counts []int) (int, error) {
			sum := 0
			for _, n := range counts {
				sum += n
			}
			return sum, nil
		}),
	}
}

// takeLatency returns the recorded latencies, and clears them.
func (s *recorder) takeLatency() []float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.latency
	s.latency = nil
	return all
}

func (s *recorder) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.latency)
}

// expect resets the chain records, and allocates them for n chains.
func (s *recorder) expect(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at, s.ended = make([][]int64, n), make(chan int, n)
	for i := range s.at {
		s.at[i] = make([]int64, steps)
	}
}

// gaps returns the intervals between consecutive steps of all chains, in milliseconds.
func (s *recorder) gaps() (all []float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.at {
		for i := 1; i < len(at); i++ {
			if at[i] > 0 && at[i-1] > 0 {
				all = append(all, float64(at[i]-at[i-1])/1e6)
			}
		}
	}
	return all
}
