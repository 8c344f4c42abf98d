//go:build full && unix

package conformance

import (
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// At shutdown a worker takes no new task, finishes those that it has, and closes its session.
func shutdownFinishes(w *world) {
	worker := w.startWorker()
	running := w.started("hold")
	worker.terminate()
	w.eventually("the worker is draining", func() bool {
		sessions := w.sessions()
		return len(sessions) == 1 && sessions[0].Draining
	})
	late := w.act(action{Do: "info"})
	running.finish()
	worker.wantExit(0)
	running.wantOneRun()
	late.wantEvents()
	if open := w.sessions(); len(open) > 0 {
		w.Errorf("the session is still open: %v", open)
	}
}

// Tasks that are stopped, or outlast the shutdown period, run again without using up their only
// attempt. So does one whose handler swallows the stop and returns a result.
func shutdownReleases(w *world) {
	w.drain = *shortLease
	worker := w.startWorker()
	obedient, stubborn := w.started("hold"), w.started("ignore")
	partial := w.started("swallow")
	worker.terminate()
	obedient.awaitEvents("start", "stop shutdown")
	worker.wantExit(0)

	w.startWorker()
	partial.awaitEvents("start", "stop shutdown", "start")
	obedient.awaitEvents("start", "stop shutdown", "start")
	stubborn.awaitEvents("start", "start")
	for _, j := range []*actJob{obedient, stubborn, partial} {
		j.finish()
		j.wantAttempts("RELEASED", "SUCCESS")
	}
}

// Handlers are not stopped before the last five seconds of a long shutdown period. The result of
// one that has never looked at its context still counts after that.
func shutdownReports(w *world) {
	w.drain = 12 * time.Second
	worker := w.startWorker()
	obedient, finishing := w.started("hold"), []*actJob{w.started("ignore")}
	if w.driver.has(embedding) {
		finishing = append(finishing, w.started("hold", sdk.AtMostOnce())) // it is not told to stop
	}
	earliestStop := time.Now().Add(w.drain - 5*time.Second)
	worker.terminate()
	obedient.awaitEvents("start", "stop shutdown")
	if early := time.Until(earliestStop); early > 100*time.Millisecond { // a busy machine only delays it
		w.Errorf("the handler was stopped %v too early", early)
	}
	for _, j := range finishing {
		j.letFinish()
	}
	worker.wantExit(0)
	for _, j := range finishing {
		j.wantOneRun()
	}
}

// In a process that lives on, a task that must not overlap keeps its lease, and its result counts.
// An at-most-once task is not even told to stop.
func shutdownKeeps(w *world) {
	w.drain, w.env["CONFORMANCE_LINGER"] = time.Second, "1"
	worker := w.startWorkerWithShortLease()
	exclusive := w.started("ignore", sdk.Unique(sdk.UniqueConfig{Key: w.prefix}))
	kept := []*actJob{exclusive, w.started("hold", sdk.AtMostOnce())}
	ordinary := w.started("ignore")
	worker.terminate()
	w.startWorker()
	(&actJob{w: w, name: "worker"}).awaitEvents("stopped")
	ordinary.awaitEvents("start", "start")
	time.Sleep(pastLease())
	for _, j := range kept {
		j.finish()
		j.wantOneRun()
	}
	w.eventually("the old session has ended", func() bool { return len(w.sessions()) == 1 })
}

// If the process ends instead, that is no crash. Only an at-most-once task does not run again.
func shutdownExits(w *world) {
	w.drain = time.Second
	worker := w.startWorkerWithShortLease()
	exclusive := w.started("ignore", sdk.Unique(sdk.UniqueConfig{Key: w.prefix}), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1, CrashLimit: 1}))
	once := w.started("ignore", attempts(5), sdk.AtMostOnce())
	worker.terminate()
	worker.wantExit(0)

	w.startWorker()
	exclusive.finish()
	exclusive.wantAttempts("RELEASED", "SUCCESS")
	if failure := w.wantFailure(once.id); failure.Type != "fanfold.Interrupted" {
		w.Errorf("the at-most-once task has failed with %v", failure)
	}
	once.wantEvents("start")
}
