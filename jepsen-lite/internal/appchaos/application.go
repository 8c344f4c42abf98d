package appchaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Application is the shell commands of the user's application, which a run starts itself.
type Application struct {
	Worker      string
	Load, Check string // may be ""
	Workers     int
	// Time is the duration of the faults, and Settle the limit on the wait for jobs afterward.
	Time, Settle time.Duration
	// Unless these are set, such a job fails the run.
	AllowFailed, AllowUnfinished bool
	// Again is the command that repeats the run, and Inspect the one that reopens its cluster.
	Again, Inspect string
	// Nemeses has the value of --nemesis; nil selects all faults.
	Nemeses []string
	// Shrink is the command that shrinks a failure, without its --nemesis.
	Shrink string
}

// commandTimeout limits the check, and the start of the workers, which may have to be compiled.
const commandTimeout = 5 * time.Minute

// connectHint is printed for a worker that has not connected after hintDelay.
const (
	connectHint = "it must use the addresses in FANFOLD_ADDR, as sdk.FromEnv does; " +
		"a program that calls embedded.Open must also set Config.Connect"
	hintDelay = 10 * time.Second
)

// faultsFile lists the faults of processes while they happen.
const faultsFile = "faults.log"

func (r *run) appDir() string        { return filepath.Join(r.Dir, "app") }
func (r *run) aimDir() stepfault.Dir { return stepfault.Dir(filepath.Join(r.Dir, "aim")) }

// warnIfMissing does not end the run, because a worker or the load may still build the program.
func (r *run) warnIfMissing(flag, line string) {
	if program, missing := missingProgram(line); missing {
		r.Note("Warning: %s starts with %s, which is missing or not executable. "+
			"Unless that changes, the run will fail.", flag, program)
	}
}

// testApplication runs the workers and the load under faults, and then the check. An interruption
// ends only the faults and the wait for jobs.
func (r *run) testApplication(ctx context.Context) error {
	r.exits = evidence.Verdict{
		ID: "Y1", Rule: "no worker exits by itself, and the load does not fail", Count: r.App.Workers,
		Broken: "a worker exited by itself, or the load failed",
	}
	defer func() {
		for _, w := range r.workers {
			w.kill()
		}
	}()
	if err := r.startWorkers(ctx); err != nil {
		return err
	}
	if err := r.loadUnderFaults(ctx); err != nil {
		return err
	}
	r.Note("Waiting for the jobs to finish, and checking them.")
	r.aimDir().AwaitStalls(context.WithoutCancel(ctx)) // first, since they may submit jobs
	settle := max(r.App.Settle, time.Until(r.killer.latest().Add(killRecovery)))
	deadline := time.Now().Add(settle)
	r.awaitJobs(ctx, deadline)
	if time.Until(deadline) > 2*flushTime && wait.Sleep(ctx, flushTime) {
		r.awaitJobs(ctx, deadline) // a schedule may have started another
	}
	return errors.Join(r.reviveWorkers(), r.check())
}

// flushTime lets the workers send what they have buffered. A check that came first would fail at
// random, and blame a fault.
const flushTime = time.Second

func (r *run) awaitJobs(ctx context.Context, deadline time.Time) {
	for {
		r.settled = time.Now()
		if !r.hasRunningJobs(ctx) || time.Now().After(deadline) || !wait.Sleep(ctx, 200*time.Millisecond) {
			return
		}
	}
}

func (r *run) startWorkers(ctx context.Context) error {
	if err := os.Mkdir(r.appDir(), 0o755); err != nil {
		return err
	}
	r.Note("Running the application for %v; its logs and %s are in %s", r.App.Time, faultsFile, r.Dir)
	starting, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for i := range r.App.Workers { // in turn, so that only the first compiles or migrates anything
		w, err := r.startCommand(fmt.Sprint("w", i+1), r.App.Worker)
		if err != nil {
			return err
		}
		r.workers = append(r.workers, w)
		connected := func() bool { return r.sessionsOpened(starting) > uint64(i) }
		if err := r.awaitWorker(starting, w, connected); err != nil {
			return err
		}
	}
	return nil
}

// awaitWorker waits until a worker has connected. One that is still compiling cannot be told from
// one that uses another cluster, so the hint comes long before the wait ends.
func (r *run) awaitWorker(ctx context.Context, w *command, connected func() bool) error {
	began := time.Now()
	hint := sync.OnceFunc(func() { r.Note("Still waiting for %s to connect: %s. See %s", w.name, connectHint, w.log) })
	for !connected() {
		switch {
		case w.wait(ctx, 50*time.Millisecond):
			return errors.New("the worker command must keep running, but " + w.failure())
		case ctx.Err() != nil:
			return fmt.Errorf("%s has not connected: %s", w.name, connectHint)
		case time.Since(began) >= hintDelay:
			hint()
		}
	}
	return nil
}

func (r *run) sessionsOpened(ctx context.Context) uint64 {
	status, _ := r.site.Status(ctx, r.site.Nodes[0])
	return status.GetCounters().GetSessionsOpened()
}

func (r *run) loadUnderFaults(ctx context.Context) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	faults, err := os.Create(filepath.Join(r.Dir, faultsFile))
	if err != nil {
		return err
	}
	defer faults.Close()
	r.faultLog = log.New(faults, "", 0)
	if err := r.aimDir().Start(r.App.Time, listener.Addr().String()); err != nil {
		return err
	}
	if r.App.Load != "" {
		if r.load, err = r.startCommand("load", r.App.Load); err != nil {
			return err
		}
		defer r.endLoad(r.load)
	}
	r.start = time.Now()
	r.killer = r.startKiller(listener)
	probed, stop := context.WithCancel(context.WithoutCancel(ctx))
	var probing sync.WaitGroup
	probing.Go(func() { r.probe(probed) })
	defer probing.Wait()
	defer stop()
	faulty, cancel := context.WithTimeout(ctx, r.App.Time)
	defer cancel()
	err = r.injectFaults(faulty)
	r.endedEarly = !errors.Is(faulty.Err(), context.DeadlineExceeded)
	return errors.Join(err, r.killer.stop(), r.aimDir().Stop(), r.reviveWorkers())
}

// exitDelay is how long a load may take to exit after an error.
const exitDelay = 2 * time.Second

// endLoad stops the load. Giving up on a submission or a signal that gets no answer is not a bug.
func (r *run) endLoad(load *command) {
	defer load.stop()
	if load.running() || load.err == nil {
		return
	}
	explainsExit := func(lost stepfault.Submission) bool {
		return load.ended.After(lost.Begin) && load.ended.Before(lost.End.Add(exitDelay))
	}
	r.signalGaveUp = slices.ContainsFunc(r.aimDir().Signals().Lost, explainsExit)
	r.loadGaveUp = r.signalGaveUp || slices.ContainsFunc(r.aimDir().Submissions().Lost, explainsExit)
	if r.loadGaveUp {
		r.Note("Warning: while an acknowledgment was withheld, %s", load.failure())
	} else {
		r.exits.Violate(load.failure())
	}
}

// probe records when the cluster answers, since the user's clients keep no history.
func (r *run) probe(ctx context.Context) {
	for wait.Sleep(ctx, 50*time.Millisecond) {
		begin := time.Since(r.start)
		if _, err := r.client.KnownJobs(ctx); err == nil {
			r.evidence.Ops = append(r.evidence.Ops, history.Op{Client: "probe", Kind: "read", Begin: begin, End: time.Since(r.start), Outcome: history.OK})
		}
	}
}

// hasRunningJobs also reports true if it cannot tell.
func (r *run) hasRunningJobs(ctx context.Context) (running bool) {
	err := r.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListNamespaces(ctx, new(apiv1.ListNamespacesRequest))
		if err == nil {
			running = slices.ContainsFunc(res.GetNamespaces(), func(n *apiv1.Namespace) bool { return n.GetUnfinishedJobs() > 0 })
		}
		return err
	})
	return running || err != nil
}

// check runs while the nodes and workers are still up, so that it can ask them.
func (r *run) check() error {
	r.checked = evidence.Verdict{ID: "Y4", Rule: "the check command succeeds", Broken: "the check failed"}
	if r.App.Check == "" {
		return nil
	}
	check, err := r.startCommand("check", r.App.Check)
	if err != nil {
		return err
	}
	defer check.kill()
	r.checked.Count = 1
	const notExecutable, notFound = 126, 127 // exit codes of the shell
	if !check.wait(context.Background(), commandTimeout) {
		r.checked.Violate(fmt.Sprintf("it did not end within %v", commandTimeout))
	} else if code := check.cmd.ProcessState.ExitCode(); code == notExecutable || code == notFound {
		r.checked.Broken = "the check could not run"
		r.checked.Violate(check.failure())
	} else if check.err != nil {
		r.checkRan = true
		r.checkOutput = check.tail(searchedOutput)
		r.checkTail = check.tail(outputTail)
		r.checked.Broken = fmt.Sprintf("the check failed (%v)", check.cmd.ProcessState)
		r.checked.Violate(cmp.Or(r.checkTail, "it printed nothing"))
	}
	return nil
}
