package durable_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// repair is a job that a bad release has brought to a stop, and that is rewound after a rollback.
type repair struct {
	*ledgerJob
	ending    string // the statement at which the bad release stops
	bad, good plainRun
	keep      int // how many operations the rewind keeps
}

func (f *ledgerFleet) submitRepair(seed uint64) repair {
	r := rand.New(rand.NewPCG(seed, 5))
	p := repair{ending: []string{"broken", "stuck", "survey", "fail"}[r.IntN(4)]}
	kinds := []string{"step", "audit", "audit", "flaky", "call", "sleep", "signal", "send", "request", "detach"}
	if p.ending != "fail" { // what was compensated is meant to happen again
		kinds = append(kinds, "saga", "saga")
	}
	ops := changedProgram(r, kinds, true)
	at := max(r.IntN(len(ops)), r.IntN(len(ops)))
	ops = slices.Insert(ops, at, op{Kind: "changed", Name: "ending", Body: []op{{Kind: p.ending}}})
	p.bad = runPlain(ops, newCode)
	p.good = runPlain(ops, oldCode)
	for i, o := range p.bad.operations {
		if i == len(p.good.operations) || o != p.good.operations[i] {
			break
		}
		p.keep++
	}
	if r.IntN(2) == 0 { // further back than necessary
		p.keep = r.IntN(p.keep + 1)
	}
	through := ledgered
	if r.IntN(4) == 0 {
		through = ledgerCaller
	}
	p.ledgerJob = f.submit(through, seed, ops)
	return p
}

// entry returns the number of the first entry that the rewind removes.
func (p repair) entry() int {
	n := 1 + p.keep
	for _, o := range p.bad.operations[:p.keep] {
		if o.kind == "saga" || o.kind == "request" { // its compensation or its reply
			n++
		}
	}
	return n
}

// expected returns the effects of both releases together. Steps keep their keys, calls that were
// removed become new jobs, and a message takes effect once. One that has changed holds the job.
func (p repair) expected() (effects []string, held bool) {
	var l ledger
	sent := map[string]operation{}
	for attempt, run := range []plainRun{p.bad, p.good} {
		counts := map[string]int{}
		for i, o := range run.operations {
			name := o.kind + o.name
			if o.isMessage() { // the name is its recipient
				name = o.kind
			}
			counts[name]++
			key := fmt.Sprint(name, counts[name])
			if o.kind == "call" && i >= p.keep {
				key += fmt.Sprint(" in attempt ", attempt)
			}
			if earlier, ok := sent[key]; ok && earlier != o {
				return l.effects(), true
			}
			if o.isMessage() {
				sent[key] = o
			}
			if o.hasEffect() {
				l.apply(key, effectName(o.kind, o.name), o.acc)
			}
		}
	}
	return l.effects(), false
}

func TestDifferential_EffectsAcrossARewind(t *testing.T) {
	inFleets(t, func(f *ledgerFleet, first uint64) {
		var repairs []repair
		for i := range uint64(programsPerFleet) {
			repairs = append(repairs, f.submitRepair(first+i))
		}
		f.deploy(afterChange, settle)
		f.drain()
		for _, p := range repairs {
			if p.ending == "survey" {
				f.send(p.function, 0)
			}
		}
		f.deploy(beforeChange, awaitOffers)
		f.drain()
		for _, p := range repairs {
			f.checkStopped(p)
		}
		repairs = slices.DeleteFunc(repairs, func(p repair) bool { return p.faulty })
		if fullTier && first/programsPerFleet%3 == 1 { // longer than a signal's key is remembered
			f.must(f.services.Stop())
			time.Sleep(25 * time.Hour)
			f.startServices()
		}
		for _, p := range repairs {
			f.rewind(p)
		}
		f.start(beforeChange)
		settle()
		for _, p := range repairs {
			f.checkRepaired(p)
		}
		// Check runs no step, so it can know of a changed message only once a job has reached it.
		f.drain()
		f.deploy(beforeChange, awaitOffers)
	})
}

// awaitOffers lets a new worker try every job.
func awaitOffers() { time.Sleep(2 * longestWait) }

func (f *ledgerFleet) checkStopped(p repair) {
	if p.ending != "fail" && !f.isHeld(p.ledgerJob) {
		f.fault(p.ledgerJob, "not held after the rollback")
	}
	if want := p.bad.effects(); !slices.Equal(f.effectsOf(p.ledgerJob), want) {
		f.fault(p.ledgerJob, "wrong effects before the rewind\nplain:   %q", want)
	}
}

// answers keeps the keys of the steps, and gives the calls new jobs.
func (f *ledgerFleet) answers(p repair) (a sdk.Answers) {
	q := &apiv1.PreviewRerunRequest{Id: p.function, RetryFrom: fmt.Sprint(p.entry())}
	for {
		q.Answers = &apiv1.Answers{SameKey: a.SameKey, Repeat: a.Repeat}
		plan := ask(f.world, apiv1connect.FanfoldClient.PreviewRerun, q)
		if len(plan.Questions) == 0 {
			return a
		}
		for _, question := range plan.Questions {
			isRewound := strings.HasPrefix(question.Key, p.function) || strings.HasPrefix(question.Key, p.ID())
			if isRewound && slices.Contains(question.Answers, "same_key") {
				a.SameKey = append(a.SameKey, question.Step)
			} else {
				a.Repeat = append(a.Repeat, question.Step)
			}
		}
	}
}

func (f *ledgerFleet) rewind(p repair) {
	if len(p.bad.operations) == 0 { // it has failed at once, so there is no entry to name
		f.must(p.Retry(f.ctx))
	} else if err := f.Client().RetryFrom(f.ctx, p.function, fmt.Sprint(p.entry()), f.answers(p)); err != nil {
		f.fault(p.ledgerJob, "the rewind is rejected: entry %d: %v", p.entry(), err)
	}
	if p.faulty || p.function != p.ID() {
		return
	}
	if again := submit(f.world, ledgered, p.program, uniqueKey(p.Ledger)); again.ID() != p.ID() {
		f.fault(p.ledgerJob, "the job has lost its unique key")
	}
}

func (f *ledgerFleet) checkRepaired(p repair) {
	j := p.ledgerJob
	switch want, held := p.expected(); {
	case held && !f.isHeld(j):
		f.fault(j, "a changed message does not hold the job: rewound to entry %d", p.entry())
	case !slices.Equal(f.effectsOf(j), want):
		f.fault(j, "wrong effects after the rewind: entry %d\nplain:   %q", p.entry(), want)
	case !held && !f.endedLike(j, p.good):
		f.fault(j, "wrong result after the rewind: entry %d, state %s", p.entry(), f.state(j.ID()))
	}
}
