package durable_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// The differential tests generate programs, and run each twice: as plain Go, and as a durable
// function under faults. Both must give the same result and the same effects in the same order.

var (
	programs = flag.Int("programs", 0, "how many random programs the differential tests run; 0: a few")
	seed     = flag.Uint64("seed", 1, "seed of the first program")
)

// op is one statement of a program. It transforms an accumulator, on which later control flow and
// all effects depend, so a wrong value cannot go unnoticed.
type op struct {
	Kind       string
	Name       string
	Body, Else []op `json:",omitempty"`
}

type program struct {
	Ledger int
	Ops    []op
	Acc    uint32
	Runs   int // how often it continues as new
}

func generate(r *rand.Rand, n, depth int) (ops []op) {
	kinds := []string{"step", "step", "refused", "task", "failing task", "map", "all", "race", "nap", "sleep", "signal", "timeout", "saga"}
	if depth > 0 {
		kinds = append(kinds, "if", "loop", "loop", "function", "function", "fail")
	}
	for range n {
		o := op{Kind: kinds[r.IntN(len(kinds))], Name: string(rune('a' + r.IntN(3)))}
		if o.Kind == "if" || o.Kind == "loop" || o.Kind == "function" {
			o.Body, o.Else = generate(r, 1+r.IntN(2), depth-1), generate(r, 1, depth-1)
			if o.Kind == "function" && r.IntN(2) == 0 {
				o.Body = append(o.Body, op{Kind: "fail"})
			}
		}
		ops = append(ops, o)
	}
	return ops
}

func randomProgram(seed uint64, length int) program {
	r := rand.New(rand.NewPCG(seed, 0))
	return program{Ledger: int(seed), Ops: generate(r, length, 2), Acc: r.Uint32(), Runs: r.IntN(4) / 3}
}

func mix(acc uint32, text string) uint32 {
	for _, c := range text {
		acc = (acc ^ uint32(c)) * 16777619
	}
	return acc>>7 ^ acc
}

// ledger is an external system that applies each idempotency key once.
type ledger struct {
	mu      sync.Mutex
	applied []string
	byKey   map[string]string
	repeats int
}

func (l *ledger) apply(key, name string, acc uint32) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	effect := fmt.Sprint(name, acc)
	switch first, seen := l.byKey[key]; {
	case !seen:
		if l.byKey == nil {
			l.byKey = map[string]string{}
		}
		l.byKey[key], l.applied = effect, append(l.applied, effect)
	case first != effect:
		l.applied = append(l.applied, "the key of "+first+" was reused for "+effect)
	default:
		l.repeats++
	}
	return mix(acc, name)
}

// plain runs a program without Fanfold.
type plain struct {
	ledger
	undo []func()
}

func (p *plain) effect(name string, acc uint32) uint32 {
	return p.apply(fmt.Sprint(len(p.applied)), name, acc)
}

// function runs a program, and compensates it if it fails. After a success, its compensations join
// those of the caller.
func (p *plain) function(in program) (acc uint32, err error) {
	before := len(p.undo)
	acc, err = p.run(in.Ops, in.Acc)
	if err != nil {
		for _, undo := range slices.Backward(p.undo[before:]) {
			undo()
		}
	}
	if err != nil || in.Runs > 0 {
		p.undo = p.undo[:before]
	}
	if err == nil && in.Runs > 0 {
		return p.function(program{Ops: in.Ops, Acc: acc, Runs: in.Runs - 1})
	}
	return acc, err
}

func (p *plain) run(ops []op, acc uint32) (_ uint32, err error) {
	for _, o := range ops {
		switch o.Kind {
		case "step", "task":
			acc = p.effect(o.Name, acc)
		case "refused", "failing task":
			acc = mix(p.effect(o.Name, acc), "caught")
		case "map", "all":
			acc = mix(acc+1, "x") ^ mix(acc+2, "x")<<1
		case "race":
			acc = mix(acc, fmt.Sprint(acc%2))
		case "signal":
			acc = mix(acc, "signal")
		case "timeout":
			acc++
		case "saga":
			input := acc
			p.undo = append(p.undo, func() { p.effect("undo", input) })
			acc = p.effect(o.Name, acc)
		case "if":
			acc, err = p.run([][]op{o.Body, o.Else}[acc%2], acc)
		case "loop":
			for n := acc%2 + 1; n > 0 && err == nil; n-- {
				acc, err = p.run(o.Body, acc)
			}
		case "function":
			if out, err := p.function(program{Ops: o.Body, Acc: acc}); err == nil {
				acc = out
			}
		case "fail":
			err = errDeclined
		}
		if err != nil {
			return 0, err
		}
	}
	return acc, nil
}

type effect struct {
	Ledger int
	Name   string
	Acc    uint32
	Fails  bool
}

var (
	remoteEffect = sdk.Declare[effect, uint32]("effect")
	interpret    = durable.Declare[program, uint32]("interpret", sdk.Retry(patient))
	pure         = sdk.NewTask("pure", func(_ context.Context, acc uint32) (uint32, error) { return mix(acc, "x"), nil }, sdk.Retry(patient))
	pureMap      = sdk.NewWorkflow("pure-map", func(all sdk.Ref[[]uint32]) sdk.Ref[[]uint32] { return sdk.Each(all, pure) })
	mixed        = sdk.NewSignal[uint32]("mixed")
	patient      = sdk.RetryPolicy{CrashLimit: 100, First: time.Second}
)

// interpreter runs programs as durable functions.
type interpreter struct{ ledgers sync.Map }

func (d *interpreter) ledger(id int) *ledger {
	l, _ := d.ledgers.LoadOrStore(id, new(ledger))
	return l.(*ledger)
}

func (d *interpreter) units() []sdk.Registrable {
	return []sdk.Registrable{interpret.Bind(d.function), remoteEffect.Bind(d.effect), pureMap, nap}
}

func (d *interpreter) effect(ctx context.Context, e effect) (uint32, error) {
	out := d.ledger(e.Ledger).apply(sdk.Key(ctx), e.Name, e.Acc)
	if e.Fails {
		return 0, sdk.Permanent(errDeclined)
	}
	return out, nil
}

func (d *interpreter) function(ctx context.Context, in program) (uint32, error) {
	acc, err := d.run(ctx, in.Ledger, in.Ops, in.Acc)
	if err == nil && in.Runs > 0 {
		return 0, durable.Continue(ctx, program{in.Ledger, in.Ops, acc, in.Runs - 1})
	}
	return acc, err
}

func (d *interpreter) run(ctx context.Context, ledger int, ops []op, acc uint32) (_ uint32, err error) {
	remote := remoteEffect.With(sdk.Retry(patient))
	for _, o := range ops {
		e := effect{ledger, o.Name, acc, o.Kind == "refused" || o.Kind == "failing task"}
		local := func(ctx context.Context) (uint32, error) { return d.effect(ctx, e) }
		var pair []uint32
		switch o.Kind {
		case "step", "refused":
			acc, err = durable.Step(ctx, o.Name, local)
		case "task", "failing task":
			acc, err = durable.Call(ctx, remote, e)
		case "map":
			pair, err = durable.Call(ctx, pureMap, []uint32{acc + 1, acc + 2})
		case "all":
			pair, err = durable.All(ctx, durable.Start(ctx, pure, acc+1), durable.Start(ctx, pure, acc+2))
		case "race": // the call wins if acc is even
			call := durable.Start(ctx, nap, []int{0, 100_000}[acc%2])
			acc = mix(acc, fmt.Sprint(durable.First(ctx, call, durable.After(ctx, 10*time.Hour))))
			call.Cancel(ctx)
		case "nap":
			durable.Sleep(ctx, 500*time.Millisecond)
		case "sleep":
			durable.Sleep(ctx, 10*time.Minute)
		case "signal":
			_, _ = durable.Step(ctx, "send", func(ctx context.Context) (int, error) {
				return 0, mixed.Send(ctx, sdk.ClientOf(ctx), sdk.ToJob(sdk.Info(ctx).Job), mix(e.Acc, "signal"), sdk.SignalKey(sdk.Key(ctx)))
			})
			acc, err = durable.Receive(ctx, mixed, 0)
		case "timeout":
			if _, err := durable.Receive(ctx, mixed, time.Second); errors.Is(err, durable.ErrTimeout) {
				acc++
			}
		case "saga":
			compensate(ctx, o.Name, remote, effect{ledger, "undo", acc, false})
			acc, err = durable.Step(ctx, o.Name, local)
		case "if":
			acc, err = d.run(ctx, ledger, [][]op{o.Body, o.Else}[acc%2], acc)
		case "loop":
			for n := acc%2 + 1; n > 0 && err == nil; n-- {
				acc, err = d.run(ctx, ledger, o.Body, acc)
			}
		case "function":
			if out, err := durable.Call(ctx, interpret, program{Ledger: ledger, Ops: o.Body, Acc: acc}); err == nil {
				acc = out
			}
		case "fail":
			err = errDeclined
		}
		if e.Fails && errors.Is(err, errDeclined) {
			acc, err = mix(mix(e.Acc, o.Name), "caught"), nil
		}
		if err != nil {
			return 0, err
		}
		if pair != nil {
			acc = pair[0] ^ pair[1]<<1
		}
	}
	return acc, nil
}

// compare checks the outcome of a durable run against plain Go.
func (d *interpreter) compare(p program, got uint32, gotErr error) error {
	reference := new(plain)
	want, wantErr := reference.function(p)
	if (wantErr != nil && !errors.Is(gotErr, errDeclined)) || (wantErr == nil && (gotErr != nil || got != want)) {
		return fmt.Errorf("program %d returned %d, %v; as plain Go, %d, %v\n%+v", p.Ledger, got, gotErr, want, wantErr, p)
	}
	if l := d.ledger(p.Ledger); !slices.Equal(l.applied, reference.applied) {
		return fmt.Errorf("program %d had the effects %q; as plain Go, %q\n%+v", p.Ledger, l.applied, reference.applied, p)
	}
	return nil
}

func programCount(few, many int) uint64 {
	switch {
	case *programs > 0:
		return uint64(*programs)
	case testrun.Nightly():
		return uint64(many)
	}
	return uint64(few)
}

// Each run loses its worker at one point: after a step or a call's task has had its effect and
// before that is reported, or at the end of an attempt.
func TestDifferential_ACrashAtEveryPoint(t *testing.T) {
	for i := range programCount(1, 6) {
		p := randomProgram(*seed+i, 6)
		sdktest.Explore(t, interpret, p, func() sdktest.Scenario[uint32] {
			d := new(interpreter)
			return sdktest.Scenario[uint32]{
				Options: []sdktest.Option{sdktest.Register(d.units()...)},
				Check: func(out uint32, err error) error {
					if n := d.ledger(p.Ledger).repeats; n > 1 {
						return fmt.Errorf("one crash has repeated %d effects, so a recorded one ran again", n)
					}
					return d.compare(p, out, err)
				},
			}
		}, sdktest.SkipFaults("retry", "fail", "cancel", "cancel-before", "redrive"))
	}
}

// Exploration must reach the steps of a function, and find the one that forgets its key.
func TestExplore_FindsAStepThatIsNotIdempotent(t *testing.T) {
	charges := 0
	f := durable.Lenient("pay", func(ctx context.Context, _ int) (int, error) {
		durable.Now(ctx)
		return durable.Step(ctx, "charge card", func(context.Context) (int, error) { charges++; return 0, nil })
	})
	found := sdktest.TryExplore(t, f, 0, func() sdktest.Scenario[int] {
		charges = 0
		return sdktest.Scenario[int]{Check: func(int, error) error {
			if charges > 1 {
				return errors.New("charged twice")
			}
			return nil
		}}
	})
	if found == nil || found.Schedule != "pay/charge_card:crash" {
		t.Errorf("found %v", found)
	}
}
