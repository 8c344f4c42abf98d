package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// costly returns a world whose log processes one entry at a time, in a millisecond of virtual time
// plus more by its size.
func costly(t *testing.T, cfg Config) *world {
	w := newWorld(t, cfg)
	w.quiet()
	w.m.Opts.CheckInvariants = false // a recount after each of thousands of entries
	w.log.cost = func(data []byte) (d time.Duration) {
		decoded(func(e *fsmpb.Entry) {
			d = time.Millisecond + time.Duration(len(e.Commands))*20*time.Microsecond + time.Duration(proto.Size(e))*20
		})(data)
		return d
	}
	return w
}

func (w *world) workerOf(namespace string, slots uint32) *Stream {
	w.t.Helper()
	open := openCommand(slots, "a")
	open.Namespace, open.TtlMs = namespace, 60_000
	s, _, err := w.eng.OpenStream(w.ctx(), Hello{Open: open})
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// calmP99 returns the p99 latency of randomly arriving tasks, from submission to acknowledged
// result.
func calmP99(t *testing.T, w *world, worker *Stream) time.Duration {
	chance := rand.New(rand.NewPCG(1, 2))
	spans := make([]time.Duration, 100)
	for i := range spans {
		time.Sleep(time.Duration(chance.IntN(10_000)) * time.Microsecond)
		began := time.Now()
		w.submit(jobsOf(t, "calm", 1)...)
		report(t, worker, `1`, grants(t, worker, 1)...)
		next(t, worker)
		if spans[i] = time.Since(began); w.cfg.NoGivingWay && spans[i] > 10*time.Millisecond && i > 10 {
			return spans[i] // no need to sit through the flood
		}
	}
	slices.Sort(spans)
	return spans[len(spans)-2]
}

// floods start work in the namespace loud, and return one round of it.
func floods() map[string]func(t *testing.T, w *world) (once func()) {
	large := `"` + strings.Repeat("x", 8<<10) + `"`
	return map[string]func(t *testing.T, w *world) (once func()){
		"small jobs": func(t *testing.T, w *world) func() {
			return func() { w.submit(jobsOf(t, "loud", 500)...) }
		},
		"large jobs": func(t *testing.T, w *world) func() {
			return func() {
				all := jobsOf(t, "loud", 50)
				for _, j := range all {
					j.Input = inline(large)
				}
				w.submit(all...)
			}
		},
		"results": func(t *testing.T, w *world) func() {
			worker := w.workerOf("loud", 50)
			w.submit(jobsOf(t, "loud", 300)...)
			return func() {
				held := grants(t, worker, 1)
				report(t, worker, large, held...)
				w.submit(jobsOf(t, "loud", len(held))...)
			}
		},
	}
}

func TestPieces_StrictThrottlingAtMostDoublesTheP99OfAnother(t *testing.T) {
	for name, flood := range floods() {
		for _, givesWay := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w := costly(t, Config{NoGivingWay: !givesWay, StrictThrottling: givesWay})
				worker := w.workerOf("calm", 1)
				alone := calmP99(t, w, worker)
				var over atomic.Bool
				var rounds atomic.Int64
				var loud sync.WaitGroup
				for _, once := range []func(){flood(t, w), flood(t, w)} {
					loud.Go(func() {
						for ; !over.Load(); rounds.Add(1) {
							once()
						}
					})
				}
				beside := calmP99(t, w, worker)
				if over.Store(true); rounds.Load() < 4 {
					t.Errorf("%s: the flood has come round %d times", name, rounds.Load())
				}
				loud.Wait()
				if (beside <= 2*alone) != givesWay {
					t.Errorf("%s, giving way %v: %v alone, %v beside them", name, givesWay, alone, beside)
				}
				if named := slices.Equal(w.eng.GivingWay(), []string{"loud"}); named != givesWay {
					t.Errorf("%s, giving way %v: %v are said to", name, givesWay, w.eng.GivingWay())
				}
			})
		}
	}
}

func TestPieces_ByDefaultAFloodKeepsHalfAndOthersStillGain(t *testing.T) {
	for name, flood := range floods() {
		// measure returns the flood's commands per second and the worst latency of a trickle beside it.
		measure := func(cfg Config, trickle bool) (rate float64, worst time.Duration) {
			synctest.Test(t, func(t *testing.T) {
				w := costly(t, cfg)
				worker := w.workerOf("calm", 1)
				task := func() time.Duration {
					began := time.Now()
					if trickle {
						w.submit(jobsOf(t, "calm", 1)...)
						report(t, worker, `1`, grants(t, worker, 1)...)
						next(t, worker)
					}
					return time.Since(began)
				}
				task()
				var over atomic.Bool
				var loud sync.WaitGroup
				for _, once := range []func(){flood(t, w), flood(t, w)} {
					loud.Go(func() {
						for !over.Load() {
							once()
						}
					})
				}
				began, before := time.Now(), w.eng.Stats().Commands
				for time.Since(began) < 400*time.Millisecond {
					time.Sleep(10 * time.Millisecond)
					worst = max(worst, task())
				}
				rate = float64(w.eng.Stats().Commands-before) / time.Since(began).Seconds()
				over.Store(true)
				loud.Wait()
			})
			return rate, worst
		}
		alone, _ := measure(Config{}, false)
		_, unthrottled := measure(Config{NoGivingWay: true}, true)
		rate, latency := measure(Config{}, true)
		t.Logf("%s: %.0f of %.0f commands/s; %v instead of %v", name, rate, alone, latency, unthrottled)
		if rate < alone/2 || latency >= unthrottled {
			t.Errorf("%s: the flood must keep half, and the trickle must be faster than without throttling", name)
		}
	}
}

func TestPieces_WhoIsAloneAgainHasWholeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := costly(t, Config{StrictThrottling: true})
		entries := func() uint64 {
			w.quiet()
			w.submit(jobsOf(t, "loud", 500)...)
			return w.eng.Stats().Entries - w.before
		}
		w.submit(jobsOf(t, "calm", 1)...)
		beside := entries()
		time.Sleep(2 * throttleLogFor)
		if alone := entries(); beside < 10 || alone != 1 || len(w.eng.GivingWay()) > 0 {
			t.Errorf("%d entries beside another, %d alone, and %v give way", beside, alone, w.eng.GivingWay())
		}
	})
}

func TestPieces_AGoodbyeComesAfterTheReportsThatAreHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := costly(t, Config{})
		worker, all := w.workerOf("loud", 500), jobsOf(t, "loud", 500)
		w.submit(jobsOf(t, "calm", 1)...)
		w.submit(all...)
		report(t, worker, `1`, grants(t, worker, len(all))...)
		if err := worker.Goodbye(w.ctx()); err != nil {
			t.Fatal(err)
		}
		if j := w.job(fsm.JobID(all[len(all)-1].Job)); !j.State.Ended() {
			t.Errorf("the last job that was reported is %v", j.State)
		}
	})
}

func TestPieces_UploadsAndCheckpointsAreOfTheirNamespace(t *testing.T) {
	data := []byte(`"` + strings.Repeat("x", 250<<10) + `"`)
	for name, send := range map[string]func(*world, fsm.Grant) (uint64, error){
		"an upload": func(w *world, _ fsm.Grant) (uint64, error) {
			return w.eng.PutChunk(For(w.ctx(), "loud"), &fsmpb.PutChunk{Blob: make([]byte, 16), Data: data})
		},
		"a checkpoint": func(w *world, g fsm.Grant) (uint64, error) {
			return w.eng.SaveTask(w.ctx(), &fsmpb.SaveTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Seq: 1, Data: data})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := costly(t, Config{})
			worker := w.workerOf("loud", 1)
			w.submit(jobsOf(t, "loud", 1)...)
			w.submit(jobsOf(t, "calm", 1)...)
			if _, err := send(w, grants(t, worker, 1)[0]); err != nil || !slices.Equal(w.eng.GivingWay(), []string{"loud"}) {
				t.Errorf("%s: %v give way: %v", name, w.eng.GivingWay(), err)
			}
		})
	}
}

func TestPieces_WhatWouldWaitLongIsToldToComeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := costly(t, Config{QueueCommands: 500 * noisyQueueShare})
		w.submit(jobsOf(t, "calm", 1)...)
		first := w.async(jobsOf(t, "loud", 900)...)
		if err := <-w.async(jobsOf(t, "loud", 1)...); !errors.Is(err, ErrOverloaded) || !strings.Contains(err.Error(), "loud is throttled") {
			t.Errorf("one more: %v", err)
		}
		allTaken(t, w.async(jobsOf(t, "calm", 1)...), first)
		w.submit(jobsOf(t, "loud", 1)...)
	})
}

func TestPieces_GoOnBesideCalmWorkThatNeverCeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := costly(t, Config{})
		ctx, stop := context.WithTimeout(w.ctx(), 5*time.Second) // a client's attempt timeout
		var calm sync.WaitGroup
		defer calm.Wait()
		defer stop()
		for _, namespace := range []string{"a", "b"} {
			calm.Go(func() {
				for ctx.Err() == nil {
					w.submit(jobsOf(t, namespace, 1)...)
				}
			})
		}
		synctest.Wait()
		if _, _, err := w.eng.Submit(ctx, jobsOf(t, "loud", 10_000)); err != nil {
			t.Error(err)
		}
	})
}
