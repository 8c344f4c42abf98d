package durable_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// This file generates programs with a change, and runs them as plain Go. That is the oracle of the
// ledger tests: it knows the manual's promises, and nothing about a replay.

// inboxSize is how many signals each job gets. Their values count from 1.
const inboxSize = 3

// A step of the kinds flaky, snoozed, slow and deaf has its effect long before it is recorded.
var ledgerKinds = []string{
	"step", "audit", "flaky", "flaky", "snoozed", "slow", "slow", "deaf", "saga", "call",
	"sleep", "sleep", "timeout", "signal", "send", "request", "detach",
}

func statements(r *rand.Rand, kinds []string, n int) (ops []op) {
	for range n {
		ops = append(ops, op{Kind: kinds[r.IntN(len(kinds))], Name: string(rune('a' + r.IntN(2)))})
	}
	return ops
}

// changedProgram returns a program with one change, which may be in a loop. An op of the kind
// "changed" has the new code in Body and the old code in Else. With arithmetic, the change may also
// alter what later steps capture, which only a marker can reveal.
func changedProgram(r *rand.Rand, kinds []string, arithmetic bool) []op {
	some := func(least, most int) []op { return statements(r, kinds, least+r.IntN(most-least+1)) }
	first := op{Kind: "changed", Name: "first", Body: some(0, 1), Else: some(1, 1)}
	if r.IntN(2) == 0 {
		first.Body, first.Else = first.Else, first.Body
	}
	var second []op
	switch r.IntN(4) {
	case 0: // only one place
	case 1:
		second = []op{{Kind: "changed", Name: "second", Body: some(0, 1), Else: some(0, 1)}}
	default: // statements move from one place to the other
		second = []op{{Kind: "changed", Name: "second", Body: first.Else, Else: first.Body}}
	}
	if arithmetic && r.IntN(3) == 0 {
		first.Body = append([]op{{Kind: "discount"}}, first.Else...)
	}
	ops := slices.Concat([]op{first}, some(1, 2), second)
	if r.IntN(3) == 0 {
		ops = []op{{Kind: "loop", Body: ops}}
	}
	branch := op{Kind: "if", Body: some(1, 1), Else: some(0, 1)}
	ops = slices.Concat(some(0, 2), ops, []op{branch}, some(1, 1))
	if r.IntN(4) == 0 {
		ops = append(ops, op{Kind: "fail"})
	}
	return ops
}

func source(ops []op) string {
	var parts []string
	for _, o := range ops {
		text := strings.TrimSpace(o.Kind + " " + o.Name)
		if len(o.Body)+len(o.Else) > 0 {
			text += " {" + source(o.Body) + "}"
		}
		if len(o.Else) > 0 {
			text += " else {" + source(o.Else) + "}"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

// controlFlow is the part of a program that is the same with and without Fanfold.
type controlFlow struct {
	changed func(place string) bool
	do      func(o op, acc uint32) (uint32, error)
	signals int // consumed so far
}

func (c *controlFlow) run(ops []op, acc uint32) (_ uint32, err error) {
	for _, o := range ops {
		switch o.Kind {
		case "changed":
			branch := o.Else
			if c.changed(o.Name) {
				branch = o.Body
			}
			acc, err = c.run(branch, acc)
		case "if":
			acc, err = c.run([][]op{o.Body, o.Else}[acc%2], acc)
		case "loop":
			for i := 0; i < loopRounds && err == nil; i++ {
				acc, err = c.run(o.Body, acc)
			}
		case "discount":
			acc = mix(acc, "discount")
		case "audit": // later messages are the same with and without it
			_, err = c.do(o, acc)
		case "signal":
			if c.signals < inboxSize {
				c.signals++
				acc, err = c.do(o, acc)
			}
		case "fail":
			err = errDeclined
		default:
			acc, err = c.do(o, acc)
		}
		if err != nil {
			return 0, err
		}
	}
	return acc, nil
}

const loopRounds = 3

// The rounds from which a change applies in code that has no condition.
const (
	newCode = 0
	oldCode = loopRounds
)

// operation is a statement that has run.
type operation struct {
	kind, name string
	acc        uint32
}

func (o operation) hasEffect() bool {
	return !slices.Contains([]string{"sleep", "timeout", "signal", "survey"}, o.kind)
}

func (o operation) isMessage() bool {
	return o.kind == "send" || o.kind == "request" || o.kind == "detach"
}

func effectName(kind, name string) string { return kind + "-" + name + ":" }

// plainRun is what a program does as plain Go.
type plainRun struct {
	operations []operation // including compensations
	result     uint32
	err        error
	// lastOld is how many effects came before the last round that took the old code.
	lastOld int
}

// runPlain runs a program whose change applies from a round of its loop on. Within a round, both
// places agree.
func runPlain(ops []op, from int) (p plainRun) {
	var flow controlFlow
	round := -1
	flow.changed = func(place string) bool {
		if place == "first" {
			round++
			if round < from {
				p.lastOld = len(p.effects())
			}
		}
		return max(round, 0) >= from
	}
	flow.do = func(o op, acc uint32) (uint32, error) {
		p.operations = append(p.operations, operation{o.Kind, o.Name, acc})
		switch o.Kind {
		case "sleep", "timeout", "send", "detach":
			return acc, nil
		case "signal":
			return mix(acc, fmt.Sprint(flow.signals)), nil
		case "broken", "stuck", "survey":
			return 0, errNoProgress
		}
		return mix(acc, effectName(o.Kind, o.Name)), nil
	}
	p.result, p.err = flow.run(ops, 1)
	for _, o := range slices.Backward(p.operations) {
		if o.kind == "saga" && p.err == errDeclined {
			p.operations = append(p.operations, operation{"undo", o.name, o.acc})
		}
	}
	return p
}

func (p plainRun) effects() []string {
	var l ledger
	for i, o := range p.operations {
		if o.hasEffect() {
			l.apply(fmt.Sprint(i), effectName(o.kind, o.name), o.acc)
		}
	}
	return l.effects()
}

// effects returns what the ledger has applied, in order. A function does not wait for the effects
// of signals and detached jobs, so those come last, sorted.
func (l *ledger) effects() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var ordered, unordered []string
	for _, e := range l.applied {
		switch {
		case strings.HasPrefix(e, "send-"), strings.HasPrefix(e, "detach-"):
			unordered = append(unordered, e)
		case strings.Contains(e, "reused") && slices.Contains(ordered, e): // by another attempt
		default:
			ordered = append(ordered, e)
		}
	}
	slices.Sort(unordered)
	return append(ordered, unordered...)
}
