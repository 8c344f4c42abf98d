package runner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/canaryclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// This file checks invariant L7, which is about what an application experiences.

// lastRoundTimeout is how long the observer may take after the workload has settled. It leaves time
// to find that a wait hangs, even if its route recovers late.
const lastRoundTimeout = 3 * canaryclient.HungAfter

// observation is the running observer of a trial.
type observation struct {
	// healed starts the clients' last round, which runs while the workload settles.
	healed context.CancelFunc
	done   chan struct{} // closed when the last round has ended
	// close abandons the open waits and closes the clients. It may be called again.
	close func() error
}

// observe starts the long-lived clients.
func (t *trial) observe(ctx context.Context) (*observation, error) {
	calls, err := history.Create(filepath.Join(t.Dir, "observer.jsonl"))
	if err != nil {
		return nil, err
	}
	closeClients, err := t.site.Observe(calls)
	if err != nil {
		return nil, errors.Join(err, calls.Close())
	}
	ctx, abandon := context.WithCancel(ctx)
	faults, healed := context.WithCancel(ctx)
	o := &observation{healed: healed, done: make(chan struct{})}
	o.close = sync.OnceValue(func() error {
		abandon()
		<-o.done
		return errors.Join(closeClients(), calls.Close())
	})
	go func() {
		defer close(o.done)
		t.site.Observer.Run(ctx, faults)
	}()
	return o, nil
}

// awaitLastRound waits until all waits are judged, or lastRoundTimeout has passed.
func (o *observation) awaitLastRound() {
	select {
	case <-o.done:
	case <-time.After(lastRoundTimeout):
	}
}

// selfExits describes the workers' processes that nobody had stopped or killed when they exited,
// and counts all processes.
func (t *trial) selfExits() (exits []string, processes int) {
	for _, w := range t.site.Workers {
		for _, p := range w.Processes {
			processes++
			if p.ExitedByItself() {
				_, _, ended := p.Life()
				at := ended.Sub(t.evidence.Start).Round(time.Millisecond)
				text := fmt.Sprintf("%s exited with code %d at %v: see %s", p.Name, p.ExitCode(), at, p.Log)
				exits = append(exits, text)
			}
		}
	}
	return exits, processes
}

// experience is the evidence for L7.
type experience struct {
	canaryclient.Findings
	ops       []history.Op // of the workload
	exits     []string
	processes int  // of workers
	secure    bool // calls carry credentials
}

// verdicts checks the three parts of L7.
func (e *experience) verdicts() []evidence.Verdict {
	waits := evidence.Verdict{
		ID:     "L7",
		Rule:   fmt.Sprintf("a wait ends within %v of a fresh call's result on its route", canaryclient.HungAfter),
		Broken: "a call hung",
		Count:  e.Waits,
	}
	for _, text := range e.Hung {
		waits.Violate(text)
	}
	workers := evidence.Verdict{ID: "L7", Rule: "no worker exits by itself", Broken: "a worker exited"}
	workers.Count = e.processes
	for _, text := range e.exits {
		workers.Violate(text)
	}
	credentials := evidence.Verdict{ID: "L7", Rule: "valid credentials are never denied", Broken: "a call was denied"}
	if e.secure {
		credentials.Count = e.Calls + len(e.ops)
	}
	for _, text := range e.Denied {
		credentials.Violate(text)
	}
	for _, op := range e.ops {
		if op.Outcome != history.OK && (op.Answer == "UNAUTHENTICATED" || op.Answer == "FORBIDDEN") {
			at := op.End.Round(time.Millisecond)
			credentials.Violate(fmt.Sprintf("%s was denied at %v to client %s: %s", op.Kind, at, op.Client, op.Error))
		}
	}
	return []evidence.Verdict{waits, workers, credentials}
}

// readExperience collects the evidence for L7, after all processes have ended.
func (t *trial) readExperience() experience {
	e := experience{Findings: t.site.Observer.Findings(), ops: t.evidence.Ops, secure: t.Secure}
	e.exits, e.processes = t.selfExits()
	return e
}
