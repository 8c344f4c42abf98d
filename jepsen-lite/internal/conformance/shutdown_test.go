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

// Tasks that outlast the shutdown period run again, without using up their only attempt.
func shutdownReleases(w *world) {
	w.drain = *shortLease
	worker := w.startWorker()
	obedient, stubborn := w.started("hold"), w.started("ignore")
	worker.terminate()
	obedient.awaitEvents("start", "stop shutdown")
	worker.wantExit(0)

	w.startWorker()
	obedient.awaitEvents("start", "stop shutdown", "start")
	stubborn.awaitEvents("start", "start")
	for _, j := range []*actJob{obedient, stubborn} {
		j.finish()
		j.wantAttempts("RELEASED", "SUCCESS")
	}
}

// A handler that returns after it was told to stop has succeeded.
func shutdownReports(w *world) {
	w.drain = 3 * *shortLease
	worker := w.startWorker()
	obedient, finishing := w.started("hold"), []*actJob{w.started("ignore")}
	if w.driver.has(embedding) {
		finishing = append(finishing, w.started("hold", sdk.AtMostOnce())) // it is not told to stop yet
	}
	worker.terminate()
	obedient.awaitEvents("start", "stop shutdown")
	for _, j := range finishing {
		j.letFinish()
	}
	worker.wantExit(0)
	for _, j := range finishing {
		j.wantOneRun()
	}
}

// In a process that lives on, a task that must not overlap keeps its lease, and its result counts.
func shutdownKeeps(w *world) {
	w.drain, w.env["CONFORMANCE_LINGER"] = time.Second, "1"
	worker := w.startWorkerWithShortLease()
	kept := []*actJob{w.started("ignore", sdk.Unique(sdk.UniqueConfig{Key: w.prefix})), w.started("ignore", sdk.AtMostOnce())}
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
