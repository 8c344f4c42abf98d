//go:build full && unix

package conformance

import (
	"encoding/json"
	"slices"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// pastLease is long enough for a short lease to run out.
func pastLease() time.Duration { return *shortLease * 3 / 2 }

// startWorkerWithShortLease returns once the worker has run a task. On a busy machine, its startup
// can use up much of its first lease.
func (w *world) startWorkerWithShortLease() *process {
	w.lease = *shortLease
	worker := w.startWorker()
	w.wantWorking()
	return worker
}

// A worker renews its lease in time, so a long task that must not overlap is not stopped.
func heartbeats(w *world) {
	w.startWorkerWithShortLease()
	exclusive := w.started("hold", sdk.Unique(sdk.UniqueConfig{Key: w.prefix}))
	time.Sleep(pastLease())
	exclusive.finish()
	exclusive.wantOneRun()
}

// A handler that does not yield keeps its lease, and so do its neighbors.
func blockedRuntime(w *world) {
	w.startWorkerWithShortLease()
	neighbor := w.started("hold")
	blocker := w.act(action{Do: "block", N: int(pastLease().Milliseconds())})
	w.wantResult(blocker.id, marshal(blocker.name))
	blocker.wantOneRun()
	neighbor.finish()
	neighbor.wantOneRun()
}

// Heartbeats need no thread that handlers can take. There are many slots, because a runtime's shared
// thread pool would grow past a few blocked threads within the lease.
func blockedSlots(w *world) {
	w.slots = 50
	w.startWorkerWithShortLease()
	var jobs []*actJob
	for range w.slots {
		jobs = append(jobs, w.act(action{Do: "occupy"}))
	}
	for _, j := range jobs {
		j.awaitEvents("start")
	}
	(&actJob{w: w, name: "occupy"}).letFinish()
	w.eventually("a handler blocks", func() bool { // on an event loop, only one gets that far
		return slices.ContainsFunc(jobs, func(j *actJob) bool { return len(j.events()) > 1 })
	})
	time.Sleep(2 * *shortLease)
	for _, j := range jobs {
		j.letFinish()
	}
	for _, j := range jobs {
		w.wantResult(j.id, marshal(j.name))
		j.wantEvents("start", "blocked")
		j.wantAttempts("SUCCESS")
	}
}

// Workers and clients know all nodes, and continue with the next leader.
func failover(w *world) {
	cluster := w.use(newNodes(w.T, 3).start())
	w.startWorker()
	spanning, ending := w.started("hold"), w.started("hold")
	var waiting, submitting *clientProcess
	if w.driver.has(client) {
		waiting, submitting = w.startClient(), w.startClient()
		for _, c := range []*clientProcess{waiting, submitting} {
			c.wantResult(c.submit("echo", "1"), "1")
		}
		waiting.send(request{Op: "result", ID: spanning.id})
	}

	cluster.processes[cluster.leader()].Kill()
	ending.finish()
	if submitting != nil {
		submitting.wantResult(submitting.submit("echo", "2"), "2")
	}
	w.wantWorking()
	spanning.finish()
	spanning.wantOneRun()
	ending.wantOneRun()
	if waiting != nil {
		waiting.receiveResult(marshal(spanning.name))
	}
}

// Tasks run through an outage that is longer than their lease. Only one that must not overlap with
// another run stops, and its result is discarded. The node first hangs, and then refuses connections.
func outage(w *world) {
	cluster := w.use(newNodes(w.T, 1).start())
	w.startWorkerWithShortLease()
	spanning, ending := w.started("hold"), w.started("hold")
	exclusive := w.started("swallow", sdk.Unique(sdk.UniqueConfig{Key: "only"}))
	var c *clientProcess
	if w.driver.has(client) {
		c = w.startClient()
		c.wantResult(c.submit("echo", "1"), "1")
	}

	w.must(cluster.processes[0].Freeze())
	ending.letFinish()
	if c != nil {
		c.send(request{Op: "submit", Task: w.prefix + ".echo", Input: json.RawMessage("2")})
	}
	exclusive.awaitEvents("start", "stop lost")
	cluster.processes[0].Kill()
	time.Sleep(*shortLease / 3)
	cluster.startNode(0)

	exclusive.awaitEvents("start", "stop lost", "start")
	for _, j := range []*actJob{exclusive, spanning, ending} {
		j.finish()
	}
	exclusive.wantAttempts("WORKER_LOST", "SUCCESS")
	spanning.wantOneRun()
	ending.wantOneRun()
	if c != nil {
		c.wantResult(c.receiveSuccess().ID, "2")
	}
}

// A worker that was suspended until its session ended stops the tasks of that session, and opens
// another.
func lostSession(w *world) {
	worker := w.startWorkerWithShortLease()
	j := w.started("hold")
	worker.signal(syscall.SIGSTOP)
	w.eventually("the session has ended", func() bool { return len(w.sessions()) == 0 })
	worker.signal(syscall.SIGCONT)

	w.eventually("the first run has stopped and the second has started", func() bool { return len(j.events()) >= 3 })
	j.finish()
	j.wantAttempts("WORKER_LOST", "SUCCESS")
	if got := slices.Sorted(slices.Values(j.events())); !slices.Equal(got, []string{"start", "start", "stop lost"}) {
		w.Errorf("the events are %q", j.events())
	}
}
