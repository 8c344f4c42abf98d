//go:build full && linux

package exhaustiontest

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// watchedLog notes whether a log has had a certain text.
type watchedLog struct {
	text string
	seen atomic.Bool
}

func (w *watchedLog) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.text) {
		w.seen.Store(true)
	}
	return len(p), nil
}

func TestFiles_TooManyWorkersAreRejected(t *testing.T) {
	const workers, jobs = 200, 400
	s := newSite(t)
	for _, n := range s.nodes {
		n.limit = "ulimit -n 128"
	}
	s.start(s.nodes...)
	log := &watchedLog{text: "too many workers"}
	cfg := sdk.WorkerConfig{Slots: 4, LeaseTTL: time.Minute, Logger: slog.New(slog.NewTextHandler(log, nil))}
	for range workers {
		s.work(cfg, produce)
	}
	// A worker warns only once, and on a starved machine it may have had no response by then.
	another := time.Tick(5 * time.Second)
	s.until("a worker has logged why it is rejected", func() bool {
		select {
		case <-another:
			s.work(cfg, produce)
		default:
		}
		return log.seen.Load()
	})
	s.shows("workers and waiting clients", "doctor")

	// The inputs make the stores open new files, under two leaders.
	c := s.client()
	load := func(from, to int) {
		s.each(to-from, func(i int) error { _, err := roundTrip(s.ctx, c, newOrder(from+i, 100_000, 100)); return err })
		s.t.Logf("%d jobs have run; %.0f sessions were lost", to, s.metric(s.nodes[0], "workers_lost_total"))
	}
	load(0, jobs/2)
	s.run("cluster", "transfer")
	load(jobs/2, jobs)
	s.run("queue", "pause", "default")
	s.run("queue", "resume", "default")
	s.awaitReady(s.nodes...)

	// This worker comes too late for a place, and its job waits until the limit is raised.
	late := sdk.NewTask("late", func(context.Context, int) (int, error) { return 1, nil }, sdk.Queue("late"))
	job, err := late.Submit(s.ctx, c, 0)
	s.check(err)
	s.work(sdk.WorkerConfig{Queues: map[string]int{"late": 1}, Logger: slog.New(slog.DiscardHandler)}, late)
	for _, n := range s.nodes {
		n.kill()
		n.limit = "ulimit -n 2048"
		s.start(n)
	}
	_, err = job.Await(s.ctx)
	s.check(err)
	leader := s.leader()
	s.until("all workers are connected", func() bool { return s.metric(leader, "node_streams") > workers })
	if got := s.metric(leader, "jobs_succeeded_total"); got != jobs+1 {
		t.Errorf("%.0f jobs have succeeded, want %d", got, jobs+1)
	}
	s.run("cluster", "hash")
}
