package queuemodel_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queuemodel"
)

const defaultHistories = 200

var (
	seed      = flag.Uint64("seed", 0, "first seed")
	histories = flag.Uint64("histories", 0, "number of histories (default 200), of which TestSchedules runs a fifth")
)

// op is a command. Unless it is the last of its entry, the next one shares the entry.
type op struct {
	Verb string
	queuemodel.Submission
	N    int
	Last bool
}

func generate(seed uint64) (ops []op) {
	r := rand.New(rand.NewPCG(seed, 1))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	all := []string{"", "unique", "until-start", "reject", "replace", "wait", "throttle", "debounce", "keep-latest"}
	modes := []string{pick(all...), pick(all...)} // only two, so that submissions collide
	for range 80 {
		o := op{N: r.IntN(4), Last: r.IntN(3) > 0, Verb: pick("submit", "submit", "submit", "submit", "submit", "submit",
			"succeed", "succeed", "fail", "release", "cancel", "cancel", "retry", "retry",
			"purge", "purge", "purge", "change", "tick", "tick",
			pick("pause", "resume", "resume", "quota", "close", "purge-queue", "restart", pick("tick", "delete")))}
		o.ID, o.Input = pick(ids...), pick("x", "x", "y")
		if o.Verb == "submit" {
			o.Key, o.Mode = pick("", "", "", "k1", "k2"), queuemodel.Mode(pick(modes...))
		}
		o.Batch = pick("", "b1", "b2")
		ops = append(ops, o)
	}
	return ops
}

func TestHistories(t *testing.T) {
	for s := *seed; s < *seed+cmp.Or(*histories, defaultHistories); s++ {
		ops := generate(s)
		if run(t, ops, meta.Version, s%16 == 0) == nil {
			continue
		}
		for i := range slices.Backward(ops) {
			if fewer := slices.Delete(slices.Clone(ops), i, i+1); run(t, fewer, meta.Version, false) != nil {
				ops = fewer
			}
		}
		script := ""
		for _, o := range ops {
			script += fmt.Sprintf("%+v\n", o)
		}
		t.Fatalf("seed %d: %v\n%s", s, run(t, ops, meta.Version, false), script)
	}
}

// Version 4 has faults that the model must notice.
func TestHistories_DifferAtVersion4(t *testing.T) {
	for s := range uint64(20) {
		ops := slices.DeleteFunc(generate(s), func(o op) bool { return o.Mode == queuemodel.Wait }) // which it lacks altogether
		if run(t, ops, meta.Version4, false) != nil {
			return
		}
	}
	t.Error("no history differs")
}
