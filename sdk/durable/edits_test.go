//go:build full

package durable_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const releases = 3

func editableOps(r *rand.Rand, n, depth int) (ops []op) {
	kinds := []string{"step", "step", "task", "sleep", "sleep", "saga", "race", "if", "loop"}
	for range n {
		o := op{Kind: kinds[r.IntN(7+2*min(depth, 1))], Name: string(rune('a' + r.IntN(3)))}
		if o.Kind == "if" || o.Kind == "loop" {
			o.Body, o.Else = editableOps(r, 2, depth-1), editableOps(r, 1, depth-1)
		}
		ops = append(ops, o)
	}
	return ops
}

// edit returns a program with one random change.
func edit(r *rand.Rand, ops []op, marker string) []op {
	ops = slices.Clone(ops)
	switch i, j, n := r.IntN(len(ops)), r.IntN(len(ops)), r.IntN(6); {
	case len(ops[i].Body) > 0 && r.IntN(2) == 0:
		ops[i].Body = edit(r, ops[i].Body, marker)
	case n == 0:
		return slices.Insert(ops, i, editableOps(r, 1, 0)...)
	case n == 1:
		return slices.Delete(ops, i, i+1)
	case n == 2:
		ops[i], ops[j] = ops[j], ops[i]
	case n == 3: // another step, input, duration, condition or count
		ops[i].Name = string(rune(ops[i].Name[0] + 1))
	default:
		ops[i] = op{Kind: "changed", Name: marker, Body: editableOps(r, 1, 0), Else: []op{ops[i]}}
	}
	return ops
}

func editedProgram(seed uint64, release int) []op {
	r := rand.New(rand.NewPCG(seed, 2))
	ops := editableOps(r, 4, 2)
	for i := range release {
		ops = edit(r, ops, string(rune('m'+5*i)))
	}
	return ops
}

// walk runs the control flow of a program. For a change, do returns 1 if it applies.
func walk(ops []op, acc uint32, do func(op, uint32) uint32) uint32 {
	for _, o := range ops {
		switch o.Kind {
		case "if":
			acc = walk([][]op{o.Body, o.Else}[mix(acc, o.Name)%2], acc, do)
		case "loop":
			for range mix(acc, o.Name)%3 + 1 {
				acc = walk(o.Body, acc, do)
			}
		case "changed":
			acc = walk([][]op{o.Else, o.Body}[do(o, acc)], acc, do)
		default:
			acc = do(o, acc)
		}
	}
	return acc
}

func pauseOf(o op) time.Duration { return time.Duration(o.Name[0]-'a')*15*time.Second + time.Second }

// plainTrace returns the operations and the result of a program, as plain Go. markers says from which
// occurrence on each change applies.
func plainTrace(ops []op, markers map[string]uint64) (trace []string, result uint32) {
	calls := map[string]uint64{}
	result = walk(ops, 1, func(o op, acc uint32) uint32 {
		switch o.Kind {
		case "changed":
			name := "changed " + o.Name
			if calls[name]++; markers[name] == 0 || calls[name] < markers[name] {
				return 0
			} else if calls[name] == markers[name] {
				trace = append(trace, "marker "+name+" ")
			}
			return 1
		case "sleep":
			trace = append(trace, fmt.Sprint("timer sleep ", pauseOf(o).Milliseconds()))
			return acc
		case "race":
			acc = mix(acc, "x")
			trace = append(trace, fmt.Sprint("call pure ", acc), fmt.Sprint("timer timer ", pauseOf(o).Milliseconds()), "first first ")
			return acc
		case "task":
			acc = mix(mix(acc, o.Name), "x")
			trace = append(trace, fmt.Sprint("call pure ", acc))
			return acc
		case "saga":
			trace = append(trace, `compensation undo ""`)
		}
		trace = append(trace, fmt.Sprint("step ", o.Name, " ", mix(acc, o.Name)))
		return mix(acc, o.Name)
	})
	return trace, result
}

var edited = durable.Declare[uint64, uint32]("edited", sdk.Retry(patient))

func editedRelease(release int) sdk.Registrable {
	undo := sdk.Declare[string, string]("undo")
	return edited.Bind(func(ctx context.Context, seed uint64) (uint32, error) {
		return walk(editedProgram(seed, release), 1, func(o op, acc uint32) (out uint32) {
			switch o.Kind {
			case "changed":
				return map[bool]uint32{true: 1}[durable.Changed(ctx, o.Name)]
			case "sleep":
				durable.Sleep(ctx, pauseOf(o))
				return acc
			case "race":
				call := durable.Start(ctx, pure, acc)
				durable.First(ctx, call, durable.After(ctx, pauseOf(o)))
				out, _ = call.Get(ctx)
				return out
			case "task":
				out, _ = durable.Call(ctx, pure, mix(acc, o.Name))
				return out
			case "saga":
				compensate(ctx, o.Name, undo, "")
			}
			out, _ = durable.Step(ctx, o.Name, func(context.Context) (uint32, error) {
				time.Sleep(500 * time.Millisecond) // so that workers are lost inside steps too
				return mix(acc, o.Name), nil
			})
			return out
		}), nil
	})
}

func (w *world) recordedTrace(id string) (trace []string, markers map[string]uint64) {
	markers = map[string]uint64{}
	for _, e := range w.journal(id).Entries {
		value := string(e.Value)
		switch e.Kind {
		case "timer":
			value = fmt.Sprint(e.GetDelayMs())
		case "marker":
			markers[e.Name] = e.Occurrence
		}
		trace = append(trace, e.Kind+" "+e.Name+" "+value)
	}
	return trace, markers
}

// Workers of three releases come and go. Then only the last release runs, and finally all do.
func TestDifferential_RandomEditsInAMixedFleet(t *testing.T) {
	const perCluster = 30
	held, marked := 0, 0
	for first := *seed; first < *seed+5*perCluster; first += perCluster {
		if first >= *seed+programCount(perCluster, 5*perCluster) && held > 0 && marked > 0 {
			break
		}
		inWorld(t, func(w *world) {
			r := rand.New(rand.NewPCG(first, 3))
			start := func(release int) *sdktest.Worker {
				return w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": perCluster}}, editedRelease(release))
			}
			w.serve(pure, w.task("undo"))
			workers, jobs := []*sdktest.Worker{start(0), start(1)}, map[uint64]*sdk.Job[uint32]{}
			for i := range uint64(perCluster) {
				jobs[first+i] = submit(w, edited, first+i)
				time.Sleep(300 * time.Millisecond)
				if n := r.IntN(12); n < len(workers) {
					workers[n].Isolate()
					workers[n] = start(r.IntN(5) / 2)
				}
			}
			for _, worker := range workers {
				w.must(worker.Stop())
			}
			time.Sleep(time.Minute)
			var unfit, listed, stopped []string
			for seed, job := range jobs {
				got, markers := w.recordedTrace(job.ID())
				want, _ := plainTrace(editedProgram(seed, releases-1), markers)
				if w.state(job.ID()) != "SUCCESS" && !slices.Equal(got, want[:min(len(got), len(want))]) {
					unfit = append(unfit, job.ID())
				}
			}
			report, err := durable.Check(w.ctx, w.Client(), editedRelease(releases-1))
			w.must(err)
			for _, f := range report.Findings {
				listed = append(listed, f.Job)
			}
			start(releases - 1)
			time.Sleep(time.Minute)
			for _, job := range jobs {
				if w.journal(job.ID()).Held != "" {
					stopped = append(stopped, job.ID())
				}
			}
			slices.Sort(unfit)
			slices.Sort(stopped)
			if !slices.Equal(listed, unfit) || !slices.Equal(stopped, unfit) {
				w.Fatalf("programs from %d: %v do not fit, %v are held, and Check lists %v", first, unfit, stopped, report.Findings)
			}
			held += len(unfit)
			start(0)
			start(1)
			for seed, job := range jobs {
				result, err := job.Await(w.ctx)
				got, markers := w.recordedTrace(job.ID())
				marked += len(markers)
				if err != nil || !slices.ContainsFunc([]int{0, 1, 2}, func(release int) bool {
					want, wantResult := plainTrace(editedProgram(seed, release), markers)
					return slices.Equal(got, want) && result == wantResult
				}) {
					w.Errorf("program %d returned %d, %v after %q, as no release does", seed, result, err, got)
				}
			}
			w.wantEffects("")
		})
	}
	if t.Logf("%d jobs were held, and %d changes marked", held, marked); held == 0 || marked == 0 {
		t.Error("the edits were too mild")
	}
}
