package workload

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/sdk"
)

// leaseTTL is short, so that leases expire often.
const leaseTTL = time.Second

// stall is the input of a task that stalls.
type stall struct {
	Sink string `json:"sink"`
	Key  string `json:"key"`
	// StallMS is how long it stalls before it writes to the sink.
	StallMS int64 `json:"stall_ms"`
	// Zombie makes the task ignore the cancellation of its context.
	Zombie bool `json:"zombie"`
}

var stallTask = sdk.NewTask("chaos.stall", func(ctx context.Context, in stall) (uint64, error) {
	done := ctx.Done()
	if in.Zombie {
		done = nil
	}
	select {
	case <-time.After(time.Duration(in.StallMS) * time.Millisecond):
	case <-done:
		return 0, context.Cause(ctx)
	}
	fence := sdk.Fence(ctx)
	accepted, err := writeSink(context.WithoutCancel(ctx), in.Sink, sinkWrite{in.Key, fence})
	if err == nil && !accepted {
		err = errors.New("the store has seen a higher fencing token: this attempt is stale")
	}
	return fence, err
}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, First: 20 * time.Millisecond, Cap: 200 * time.Millisecond, CrashLimit: 1000}))

// leaseSinks passes each run's sink to its checker, by run directory.
var leaseSinks sync.Map

func init() {
	register(Workload{
		Name:   "lease",
		About:  "tasks that outlast their 1 s lease, may ignore cancellation, and write to a store that checks fencing tokens",
		Units:  func(string) []sdk.Registrable { return []sdk.Registrable{stallTask} },
		Worker: func(c *sdk.WorkerConfig) { c.LeaseTTL = leaseTTL },
		Run:    runLease,
		Settle: settleLease,
		Check:  checkLease,
	})
}

func runLease(ctx context.Context, l *Load) error {
	s, err := openSink()
	if err != nil {
		return err
	}
	leaseSinks.Store(l.Dir, s)
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		in := stall{Sink: s.listener.Addr().String(), Key: key, StallMS: r.Int64N(50), Zombie: r.IntN(3) == 0}
		if r.IntN(10) == 0 {
			in.StallMS = r.Int64N(2 * leaseTTL.Milliseconds())
		}
		runJob(ctx, l, client, in.Key, stallTask, in)
	})
	return nil
}

func settleLease(ctx context.Context, l *Load) error {
	return awaitAll(l, func(id string) error {
		_, err := stallTask.Attach(l.Client, id).Await(ctx)
		return err
	})
}

// checkLease compares the sink's fencing tokens with those of the accepted results.
func checkLease(e *evidence.Evidence) []evidence.Verdict {
	last := evidence.Verdict{ID: "A7", Rule: "the last write to a fenced store comes from the attempt whose result was accepted"}
	loaded, ok := leaseSinks.LoadAndDelete(e.Dir)
	if !ok {
		last.Violate("the fenced store is missing: the workload did not start")
		return []evidence.Verdict{last}
	}
	regs := loaded.(*sink).close()
	keys := map[fsm.JobID]string{}
	for _, op := range e.Ops {
		if id, err := fsm.ParseJobID(op.Value); op.Kind == "submit" && err == nil {
			keys[id] = op.Key
		}
	}
	for _, entry := range e.Ledger.Entries {
		for i, c := range entry.Commands {
			k, ok := c.Kind.(*fsmpb.Command_CompleteTask)
			if a := entry.Result.Answers[i]; !ok || a.Refusal != nil || a.Duplicate {
				continue
			}
			key, known := keys[fsm.JobID(k.CompleteTask.GetTask().GetJob())]
			r := regs[key]
			if !known || r == nil {
				continue // the client never learned the ID, or the sink never saw the key
			}
			last.Count++
			f := k.CompleteTask.GetFence()
			if fence := f.GetIndex()<<20 | uint64(f.GetPos()); fence != r.fence {
				last.Violate(fmt.Sprintf("index %d: key %s has the result of fencing token %d; the store's last write has token %d",
					entry.Index, key, fence, r.fence))
			}
		}
	}
	return []evidence.Verdict{last}
}

// sink is an external store that checks fencing tokens (see sdk.Fence). For each key it rejects a
// write with a lower token than it has seen. It runs in the runner, so no fault affects it.
type sink struct {
	listener net.Listener
	group    sync.WaitGroup

	mu   sync.Mutex
	regs map[string]*fenced
}

// fenced is the state of one key in a sink.
type fenced struct {
	fence    uint64 // highest seen
	writes   int    // accepted
	refusals int
}

type sinkWrite struct {
	Key   string `json:"key"`
	Fence uint64 `json:"fence"`
}

type sinkAnswer struct {
	Accepted bool `json:"accepted"`
}

func openSink() (*sink, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &sink{listener: l, regs: map[string]*fenced{}}
	s.group.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.group.Go(func() { s.serve(c) })
		}
	})
	return s, nil
}

func (s *sink) serve(c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	var w sinkWrite
	if json.NewDecoder(bufio.NewReader(c)).Decode(&w) == nil {
		_ = json.NewEncoder(c).Encode(sinkAnswer{s.write(w)})
	}
}

func (s *sink) write(w sinkWrite) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.regs[w.Key]
	if r == nil {
		r = &fenced{}
		s.regs[w.Key] = r
	}
	if w.Fence < r.fence {
		r.refusals++
		return false
	}
	r.fence = w.Fence
	r.writes++
	return true
}

// close stops the sink and returns its contents.
func (s *sink) close() map[string]*fenced {
	s.listener.Close()
	s.group.Wait()
	return s.regs
}

// writeSink writes to a sink from a task.
func writeSink(ctx context.Context, address string, w sinkWrite) (accepted bool, err error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false, err
	}
	defer c.Close()
	if err := json.NewEncoder(c).Encode(w); err != nil {
		return false, err
	}
	var a sinkAnswer
	err = json.NewDecoder(c).Decode(&a)
	return a.Accepted, err
}
