package runner

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	sampleEvery = 100 * time.Millisecond
	probeEvery  = time.Second
	// statusTimeout limits a request to a node, which may be paused.
	statusTimeout = time.Second
	// probeShare limits the cost of hashing: the next probe waits this many times as long as the
	// last hash took.
	probeShare = 20
	// probeTimeout is how long a node may take to reach the hashed index. It may be partitioned.
	probeTimeout = 3 * time.Second
)

// watcher samples the nodes during a run, bypassing network faults.
type watcher struct {
	t *trial

	mu      sync.Mutex
	samples []evidence.Sample
	probes  []evidence.Probe
	lag     time.Duration
	slow    time.Duration
}

// watch samples the nodes until ctx is done, and stores the results in the evidence.
func (t *trial) watch(ctx context.Context) {
	w := &watcher{t: t}
	var all sync.WaitGroup
	for _, n := range t.site.Nodes {
		all.Go(func() { w.sample(ctx, n) })
	}
	all.Go(func() { w.measureLag(ctx) })
	if t.work.Hashes || t.older != nil { // old and new releases must reach the same state
		all.Go(func() { w.probe(ctx) })
	}
	all.Wait()
	slices.SortStableFunc(w.samples, func(a, b evidence.Sample) int { return int(a.At - b.At) })
	t.evidence.Samples = w.samples
	t.evidence.Probes = w.probes
	t.evidence.Lag = w.lag
	t.evidence.Slow = w.slow
}

// every calls do at once and then periodically, until ctx is done.
func every(ctx context.Context, pause time.Duration, do func()) {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for {
		do()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (w *watcher) sample(ctx context.Context, n *testcluster.Node) {
	every(ctx, sampleEvery, func() {
		disk, began := n.Disk(), time.Now()
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		st, err := w.t.site.Status(ctx, n)
		if err != nil || n.Disk() != disk {
			return // it is down, or its disk was replaced meanwhile
		}
		s := evidence.Sample{
			At: w.t.history.Now(), Node: n.ID, Disk: disk, Leader: st.GetLeaderId(), Term: st.GetTerm(),
			Applied: st.GetAppliedIndex(), Flushed: st.GetFlushedIndex(),
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.samples, w.slow = append(w.samples, s), max(w.slow, time.Since(began))
	})
}

// measureLag records the scheduling delay of this mostly idle process, as an estimate of the nodes'
// delay.
func (w *watcher) measureLag(ctx context.Context) {
	const step = 10 * time.Millisecond
	last := time.Now()
	every(ctx, step, func() {
		now := time.Now()
		w.mu.Lock()
		w.lag = max(w.lag, now.Sub(last)-step)
		w.mu.Unlock()
		last = now
	})
}

// probe periodically commits a hash command and collects each node's hash. A node that skipped the
// index by installing a snapshot has none. Hashing reads the whole state, so probes become rarer as
// it grows, to leave the CPU to the test.
func (w *watcher) probe(ctx context.Context) {
	var asked sync.WaitGroup
	defer asked.Wait()
	next := time.Now()
	every(ctx, probeEvery, func() {
		began := time.Now()
		if began.Before(next) {
			return
		}
		defer func() { next = began.Add(probeShare * time.Since(began)) }()
		call, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		var index uint64
		err := w.t.client.Call(call, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			answer, err := api.HashState(ctx, &apiv1.HashStateRequest{})
			index = answer.GetIndex()
			return err
		})
		if err != nil {
			return
		}
		for _, n := range w.t.site.Nodes {
			asked.Go(func() { w.hashOf(ctx, n, index) })
		}
	})
}

func (w *watcher) hashOf(ctx context.Context, n *testcluster.Node, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	api, err := w.t.site.API(n)
	if err != nil {
		return
	}
	answer, err := api.NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: int64(probeTimeout / time.Millisecond)})
	if err != nil || answer.GetHash() == "" {
		return // it has not reached the index, or skipped it
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.probes = append(w.probes, evidence.Probe{Node: n.ID, Index: index, Hash: answer.GetHash()})
}

// revive records and restarts the processes that exited unexpectedly.
func (t *trial) revive() error {
	note := func(p *child.Process) bool {
		err := p.Crashed()
		if err != nil {
			t.evidence.Exits = append(t.evidence.Exits, err.Error())
		}
		return err != nil
	}
	for _, n := range t.site.Nodes {
		if note(n.Process) {
			if err := t.site.StartNode(n); err != nil {
				return err
			}
		}
	}
	for _, w := range t.site.Workers {
		if note(w.Process) {
			if err := t.site.StartWorker(w); err != nil {
				return err
			}
		}
	}
	return nil
}

// gone reports whether a node exited unexpectedly, and records the exit.
func (t *trial) gone(n *testcluster.Node) bool {
	err := n.Process.Crashed()
	if err != nil {
		t.evidence.Exits = append(t.evidence.Exits, err.Error())
	}
	return err != nil
}
