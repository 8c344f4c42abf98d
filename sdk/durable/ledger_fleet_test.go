package durable_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// This file runs the programs of the ledger tests as durable functions, on workers of several
// releases. Workers are drained and never killed: a step whose worker is killed goes undetected.

// codeRelease is a stage in the life of a change, as the guide to deploying describes it.
type codeRelease string

const (
	beforeChange  codeRelease = "original"
	changeMarked  codeRelease = "marked"
	changeAdopted codeRelease = "adopted"
	afterChange   codeRelease = "final"
)

// longestWait is the longest that a program sleeps, waits for a retry or stays in a step.
const longestWait = 3 * time.Second

var (
	errNoProgress = errors.New("the response was lost")

	steadyRetry  = sdk.RetryPolicy{MaxAttempts: 1000, First: longestWait, Cap: longestWait, Jitter: -1}
	ledgered     = durable.Declare[program, uint32]("ledgered", sdk.Retry(steadyRetry))
	ledgerCaller = durable.Define("ledger-caller", func(ctx context.Context, p program) (uint32, error) {
		return durable.Call(ctx, ledgered, p)
	})
	bookkeeper = durable.Declare[int, int]("bookkeeper")
	booking    = sdk.NewRequest[effect, uint32]("booking")
	neverSent  = sdk.NewSignal[int]("never-sent")
)

// ledgerFleet is a cluster with workers, jobs and their ledgers.
type ledgerFleet struct {
	*world
	books    interpreter
	services *sdktest.Worker // runs everything but the programs
	workers  []*sdktest.Worker
	jobs     []*ledgerJob
}

type ledgerJob struct {
	*sdk.Job[uint32]
	program
	function string // the ID of the job that runs the program: this one, or its child
	faulty   bool
}

func (f *ledgerFleet) startWorker(units ...sdk.Registrable) *sdktest.Worker {
	return f.StartWorker(sdk.WorkerConfig{
		Queues:       map[string]int{"default": 100},
		DrainTimeout: 100 * time.Millisecond,
		Logger:       slog.New(slog.DiscardHandler),
	}, units...)
}

func (f *ledgerFleet) startServices() {
	f.services = f.startWorker(remoteEffect.Bind(f.books.effect), bookkeeper.Bind(f.keepBooks), ledgerCaller)
}

// keepBooks applies each message under a key of its own, so one that arrives twice counts twice.
func (f *ledgerFleet) keepBooks(ctx context.Context, _ int) (int, error) {
	for {
		r, err := durable.Next(ctx, booking.Signal).Get(ctx)
		if err != nil {
			return 0, err
		}
		out, err := durable.Step(ctx, "book", func(ctx context.Context) (uint32, error) {
			return f.books.effect(ctx, r.Value)
		})
		if err := errors.Join(err, booking.Reply(ctx, r, out)); err != nil {
			return 0, err
		}
	}
}

// The two places of a change are different lines of code, as they would be in an application.
func (release codeRelease) changed(ctx context.Context, place string) bool {
	switch {
	case release == changeMarked && place == "first":
		return durable.Changed(ctx, "change")
	case release == changeMarked:
		return durable.Changed(ctx, "change")
	case release == changeAdopted && place == "first":
		durable.Adopted(ctx, "change")
	case release == changeAdopted:
		durable.Adopted(ctx, "change")
	}
	return release != beforeChange
}

func (f *ledgerFleet) code(release codeRelease) sdk.Registrable {
	return ledgered.Bind(func(ctx context.Context, p program) (uint32, error) {
		flow := controlFlow{
			changed: func(place string) bool { return release.changed(ctx, place) },
			do: func(o op, acc uint32) (uint32, error) {
				return f.do(ctx, release, o, effect{Ledger: p.Ledger, Name: effectName(o.Kind, o.Name), Acc: acc})
			},
		}
		return flow.run(p.Ops, 1)
	})
}

func uniqueKey(parts ...any) sdk.SubmitOption {
	return sdk.Unique(sdk.UniqueConfig{Key: fmt.Sprint(parts...)})
}

func (f *ledgerFleet) do(ctx context.Context, release codeRelease, o op, e effect) (uint32, error) {
	recipient := sdk.OrStart(bookkeeper, 0, uniqueKey(e.Ledger, o.Name))
	switch o.Kind {
	case "sleep":
		durable.Sleep(ctx, longestWait)
		return e.Acc, nil
	case "timeout":
		timeout := longestWait
		if release == afterChange { // an edit that needs no marker
			timeout /= 2
		}
		if _, err := durable.Receive(ctx, neverSent, timeout); !errors.Is(err, durable.ErrTimeout) {
			return 0, fmt.Errorf("the wait ended with %v", err)
		}
		return e.Acc, nil
	case "signal":
		n, err := durable.Receive(ctx, mixed, 0)
		return mix(e.Acc, fmt.Sprint(n)), err
	case "survey":
		_, err := durable.Receive(ctx, proceed, 0)
		return e.Acc, err
	case "call":
		return durable.Call(ctx, remoteEffect, e)
	case "send":
		return e.Acc, durable.Send(ctx, booking.Signal, recipient, e)
	case "request":
		return durable.Request(ctx, booking, recipient, e, 0)
	case "detach":
		_, err := durable.StartDetached(ctx, remoteEffect, e)
		return e.Acc, err
	case "saga":
		undo := e
		undo.Name = effectName("undo", o.Name)
		compensate(ctx, o.Kind+" "+o.Name, remoteEffect, undo)
	}
	return durable.Step(ctx, o.Kind+" "+o.Name, func(ctx context.Context) (uint32, error) {
		repeated := f.books.ledger(e.Ledger).knows(sdk.Key(ctx))
		out, _ := f.books.effect(ctx, e)
		return out, afterEffect(ctx, o.Kind, repeated)
	})
}

func (l *ledger) knows(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byKey[key] != ""
}

// afterEffect is the rest of a step that has had its effect.
func afterEffect(ctx context.Context, kind string, repeated bool) error {
	switch {
	case kind == "broken", kind == "flaky" && !repeated:
		return errNoProgress
	case kind == "snoozed" && !repeated:
		return sdk.Snooze(longestWait)
	case kind == "deaf":
		time.Sleep(longestWait)
	case kind == "stuck":
		<-ctx.Done()
		return ctx.Err()
	case kind == "slow":
		select {
		case <-time.After(longestWait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// submit starts a program, directly or through ledgerCaller, and fills its inbox.
func (f *ledgerFleet) submit(through *sdk.Task[program, uint32], seed uint64, ops []op) *ledgerJob {
	j := &ledgerJob{Ledger: int(seed), Ops: ops}
	j.Job = submit(f.world, through, j.program, uniqueKey(seed))
	j.function = j.ID()
	if through == ledgerCaller {
		time.Sleep(time.Second)
		j.function = f.journal(j.ID()).Entries[0].Job
	}
	for n := range uint32(inboxSize) {
		// A short program may have finished by now.
		if err := mixed.Send(f.ctx, f.Client(), sdk.ToJob(j.function), n+1); !errors.Is(err, sdk.ErrConflict) {
			f.must(err)
		}
	}
	f.jobs = append(f.jobs, j)
	return j
}

// fault reports the first thing that is wrong with a job. The rest would follow from it.
func (f *ledgerFleet) fault(j *ledgerJob, format string, args ...any) {
	f.Helper()
	if j.faulty {
		return
	}
	j.faulty = true
	journal := f.journal(j.function)
	var entries []string
	for _, e := range journal.Entries {
		entries = append(entries, e.Name)
	}
	f.Errorf("program %d: %s\nsource:  %s\neffects: %q\njournal: %q %s",
		j.Ledger, fmt.Sprintf(format, args...), source(j.Ops), f.effectsOf(j), entries, journal.Held)
}

func (f *ledgerFleet) effectsOf(j *ledgerJob) []string { return f.books.ledger(j.Ledger).effects() }

func (f *ledgerFleet) isHeld(j *ledgerJob) bool { return f.journal(j.function).Held != "" }

func (f *ledgerFleet) start(release codeRelease) {
	f.workers = append(f.workers, f.startWorker(f.code(release)))
}

// drainOldest stops the worker that has run for longest.
func (f *ledgerFleet) drainOldest() {
	f.must(f.workers[0].Stop())
	f.workers = f.workers[1:]
}

// drain stops the programs' workers, and lets all waits end. The next worker thus gets every job.
func (f *ledgerFleet) drain() {
	for len(f.workers) > 0 {
		f.drainOldest()
	}
	time.Sleep(2 * longestWait)
}

// deploy starts a release in a drained fleet, and returns the jobs that it holds after a while.
// Check must have predicted exactly those.
func (f *ledgerFleet) deploy(release codeRelease, aWhile func()) (held []*ledgerJob) {
	report, err := durable.Check(f.ctx, f.Client(), f.code(release))
	f.must(err)
	f.start(release)
	aWhile()
	for _, j := range f.jobs {
		if j.faulty { // it may have finished, and expired
			continue
		}
		predicted := slices.ContainsFunc(report.Findings, func(x durable.Finding) bool {
			return x.Job == j.function && x.Verdict == durable.Held
		})
		isHeld := f.isHeld(j)
		if isHeld {
			held = append(held, j)
		}
		if isHeld != predicted {
			f.fault(j, "Check is wrong about the %s code: predicted %t, held %t", release, predicted, isHeld)
		}
	}
	return held
}

// settle lets the longest program run to its end.
func settle() { time.Sleep(25 * longestWait) }

// endedLike reports whether a job has finished with the result of a plain run.
func (f *ledgerFleet) endedLike(j *ledgerJob, want plainRun) bool {
	if !sdk.State(f.state(j.ID())).Ended() {
		return false
	}
	result, err := j.Await(f.ctx)
	return result == want.result && errors.Is(err, want.err)
}
