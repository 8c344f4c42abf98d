package workload

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// trio is a fan-in of three.
type trio struct {
	A uint64 `json:"a"`
	B uint64 `json:"b"`
	C uint64 `json:"c"`
}

// affine is the function x -> M x + C. Composing such functions is associative but not commutative,
// so a fold over them detects a lost, duplicated or reordered value.
type affine struct {
	M uint64 `json:"m"`
	C uint64 `json:"c"`
}

func (a affine) then(b affine) affine { return affine{b.M * a.M, b.M*a.C + b.C} }

// stepOf and the following functions compute the tasks' results, for both the workers and the
// oracle.
func stepOf(step, _ uint64, in uint64) uint64 { return mix(step, in) }

func pairOf(step, _ uint64, in sdk.Pair[uint64, uint64]) uint64 {
	return mix(step, in.First, in.Second)
}

func trioOf(step, _ uint64, in trio) uint64 { return mix(step, in.A, in.B, in.C) }

// fanOf returns a list of 0 to 12 numbers.
func fanOf(step, _ uint64, in uint64) []uint64 {
	all := make([]uint64, mix(step, in, 4)%13)
	for i := range all {
		all[i] = mix(step, in, uint64(i))
	}
	return all
}

func itemOf(step, shard uint64, in uint64) uint64 { return mix(step, shard, in) }

func bunchOf(step, shard uint64, in []uint64) []uint64 {
	out := slices.Clone(in)
	for i := range out {
		out[i] = mix(step, shard, out[i])
	}
	return slices.Concat(out, []uint64{uint64(len(in))})
}

func leafOf(_, _ uint64, in []uint64) affine {
	all := affine{M: 1}
	for _, x := range in {
		all = all.then(affine{x | 1, x})
	}
	return all
}

func mergeOf(_, _ uint64, in []affine) affine {
	all := affine{M: 1}
	for _, a := range in {
		all = all.then(a)
	}
	return all
}

func sumOf(_, _ uint64, in []uint64) (sum uint64) {
	for _, x := range in {
		sum += x
	}
	return sum
}

func closeOf(step, _ uint64, in affine) uint64 { return mix(step, in.M, in.C) }

// settledOf hashes a map's results, including the positions of failed items.
func settledOf(step, _ uint64, in []sdk.Settled[uint64]) uint64 {
	h := step
	for i, s := range in {
		x, err := s.Get()
		if err != nil {
			x = 5
		}
		h = mix(h, uint64(i), x)
	}
	return h
}

func listOf(step, _ uint64, in []uint64) uint64 { return mix(step, mix(in...), uint64(len(in))) }

var (
	dagStep    = task("chaos.dag.step", mortalSteps, stepOf)
	dagPair    = task("chaos.dag.pair", mortalSteps, pairOf)
	dagTrio    = task("chaos.dag.trio", mortalSteps, trioOf)
	dagFan     = task("chaos.dag.fan", mortalSteps, fanOf)
	dagItem    = task("chaos.dag.item", mortalItems, itemOf)
	dagBunch   = task("chaos.dag.bunch", mortalItems, bunchOf)
	dagLeaf    = task("chaos.dag.leaf", 0, leafOf)
	dagMerge   = task("chaos.dag.merge", 0, mergeOf)
	dagSum     = task("chaos.dag.sum", 0, sumOf)
	dagClose   = task("chaos.dag.close", mortalSteps, closeOf)
	dagSettled = task("chaos.dag.settled", mortalSteps, settledOf)
	dagList    = task("chaos.dag.list", mortalSteps, listOf)

	// dagNested is a workflow that the graphs embed.
	dagNested = sdk.NewWorkflow("chaos.dag.nested", func(in sdk.Ref[uint64]) sdk.Ref[uint64] {
		left := sdk.Then(in, dagStep, sdk.StepName("left"))
		right := sdk.Then(in, dagStep, sdk.StepName("right"))
		return sdk.Then(sdk.Zip(left, right), dagPair, sdk.StepName("both"))
	})
)

func dagUnits(string) []sdk.Registrable {
	return []sdk.Registrable{dagStep, dagPair, dagTrio, dagFan, dagItem, dagBunch, dagLeaf, dagMerge, dagSum, dagClose, dagSettled, dagList}
}

// failurePlan says how a task fails. It is derived from the job's seed, the step's name and the
// item.
type failurePlan struct {
	fails  int  // attempts that fail before one succeeds
	dies   bool // no attempt succeeds
	panics bool // the failures are panics
	final  bool // if it dies by an error, that error is permanent
}

// dagAttempts is how many attempts the tasks of a graph have.
const dagAttempts = 4

// failurePlanOf returns a task's failure plan. A task dies with probability 1/mortal, or never if
// mortal is 0.
func failurePlanOf(seed uint64, step string, shard uint64, mortal uint64) failurePlan {
	h := mix(seed, nameHash(step), shard, 1)
	f := failurePlan{panics: h>>16%4 == 0, final: h>>20%2 == 0, dies: mortal > 0 && mix(h, 2)%mortal == 0}
	if h%10 < 3 {
		f.fails = 1 + int(h>>8%(dagAttempts-1))
	}
	return f
}

// failures returns the number of failed attempts that the log must show once the task has finished.
func (f failurePlan) failures() int {
	switch {
	case f.dies && f.final && !f.panics:
		return 1
	case f.dies:
		return dagAttempts
	}
	return f.fails
}

// enact fails or panics as planned for an attempt, or returns nil if the attempt succeeds.
func (f failurePlan) enact(attempt int) error {
	if !f.dies && attempt > f.fails {
		return nil
	}
	err := fmt.Errorf("attempt %d: injected failure", attempt)
	switch {
	case f.panics:
		panic(err)
	case f.dies && f.final:
		return sdk.Permanent(err)
	}
	return err
}

// One in this many steps and items dies, that is, fails permanently. Fold nodes never do, because
// the cluster decides how many there are.
const (
	mortalSteps = 60
	mortalItems = 40
)

// seedHeader is the job header that passes the seed to tasks.
const seedHeader = "chaos-seed"

// task returns a task that follows its failure plan, and otherwise computes a pure function.
func task[In, Out any](name string, mortal uint64, pure func(step uint64, shard uint64, in In) Out) *sdk.Task[In, Out] {
	return sdk.NewTask(name, func(ctx context.Context, in In) (out Out, err error) {
		info := sdk.Info(ctx)
		seed, err := strconv.ParseUint(sdk.Headers(ctx)[seedHeader], 10, 64)
		if err != nil {
			return out, sdk.Permanent(errors.New("the job has no seed: " + err.Error()))
		}
		if err := failurePlanOf(seed, info.Step, info.Shard, mortal).enact(info.Attempt); err != nil {
			return out, err
		}
		return pure(nameHash(info.Step), info.Shard, in), nil
	}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: dagAttempts, First: 10 * time.Millisecond, Cap: 50 * time.Millisecond, CrashLimit: 1000}))
}

// mix hashes several numbers into one.
func mix(all ...uint64) uint64 {
	h := uint64(0x9e3779b97f4a7c15)
	for _, x := range all {
		h = (h ^ x) * 0xff51afd7ed558ccd
		h ^= h >> 32
	}
	return h
}

func nameHash(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

func firstValue(seed uint64) uint64 { return mix(seed, 3) }
