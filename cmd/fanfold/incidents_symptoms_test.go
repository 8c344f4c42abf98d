//go:build full

package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var ordered = sdk.Unique(sdk.UniqueConfig{Key: "account", OnConflict: sdk.Wait})

// traffic submits n jobs of the task mail at an interval, until the returned function is called.
func (s *site) traffic(n int, every time.Duration, b behavior, options ...sdk.SubmitOption) (stop func()) {
	ctx, stop := context.WithCancel(s.Context())
	go func() {
		for ctx.Err() == nil {
			_, _ = sdk.SubmitBatch(ctx, s.client, s.task("mail"), slices.Repeat([]behavior{b}, n), options...)
			select {
			case <-ctx.Done():
			case <-time.After(every):
			}
		}
	}()
	return stop
}

// line submits a job that holds a key, and ten that wait for it. It returns the ID of the first.
func (s *site) line(holder behavior) string {
	s.worker("w", s.task("mail"))
	job, err := s.task("mail").Submit(s.Context(), s.client, holder, ordered)
	s.must(err)
	s.submit("mail", 10, behavior{}, ordered)
	return job.ID()
}

func TestIncidents_SymptomsAreSevereWhateverTheirCause(t *testing.T) {
	playAll(t, map[string]func(*site){
		"one job retries, and then all fail": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 1, behavior{Fault: "fail"})
			s.submit("mail", 3, behavior{Fault: "snooze"})
			stop := s.traffic(2, 20*time.Second, behavior{})
			s.healthyFor(20 * time.Minute)
			s.contains(s.run(s.listed("FAILING").Command+" --dry-run"), "1 jobs would be")
			stop()
			s.traffic(2, 20*time.Second, behavior{Fault: "die"})
			time.Sleep(6 * time.Minute)
			if p := s.alerts("FAILING"); strings.Contains(p.Evidence, "connection refused") {
				s.Errorf("that is the error of one job: %v", p)
			}
		},
		"the only recent job keeps failing": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 20, behavior{})
			time.Sleep(10 * time.Minute)
			s.submit("mail", 1, behavior{Fault: "fail"})
			time.Sleep(15 * time.Minute)
			s.alerts("FAILING")
		},
		"new jobs keep failing after many successes": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 300, behavior{})
			s.traffic(1, time.Minute, behavior{Fault: "fail"})
			time.Sleep(6 * time.Minute)
			s.alerts("FAILING")
		},
		"an outage stops a map": func(s *site) {
			items := slices.Repeat([]behavior{{Fault: "fail"}}, 200)
			clear(items[:100])
			s.startMap(items, sdk.MaxParallel(6))
			time.Sleep(6 * time.Minute)
			s.alerts("FAILING")
		},
		"the line of a key grows": func(s *site) {
			s.worker("w", s.task("mail"))
			s.traffic(5, time.Minute, behavior{Takes: time.Minute}) // these are not from the line
			stop := s.traffic(3, time.Minute, behavior{Takes: time.Minute}, ordered)
			time.Sleep(32 * time.Minute)
			s.alerts("KEY_HELD", "default latency target")
			stop()
			s.traffic(1, 3*time.Minute, behavior{Takes: time.Minute}, ordered)
			time.Sleep(16 * time.Minute)
			s.healthyFor(5 * time.Minute)
			s.listed("KEY_HELD")
		},
		"a backlog outlasts a pause": func(s *site) { playLimit(s, "BACKED_UP", "--pause 3m") },
		"a backlog outlasts a tenant's pause": func(s *site) {
			playLimit(s, "BACKED_UP", "--pause 3m --partition acme", sdk.Partition("acme"))
		},
		"the line of a key outlasts a pause": func(s *site) { playLimit(s, "KEY_HELD", "--pause 3m", ordered) },
		"a backlog outlasts a limit":         func(s *site) { playLimit(s, "BACKED_UP", "--concurrency 1") },
		"a scheduled task hangs": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run(`fanfold schedule set s --every 1m --task mail -i {"Fault":"hang"}`)
			time.Sleep(16 * time.Minute)
			s.contains(s.run(s.alerts("SCHEDULE_BLOCKED").Command), "RUNNING")
		},
		"a backlog grows": func(s *site) {
			s.worker("w", s.task("mail"))
			stop := s.traffic(40, time.Minute, behavior{Takes: time.Minute})
			time.Sleep(30 * time.Minute)
			s.alerts("BACKED_UP", "default latency target")
			stop()
			time.Sleep(5 * time.Minute)
			s.healthyFor(2 * time.Minute)
		},
		"a queue misses its target": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run("fanfold queue set default --latency-target 2m")
			s.contains(s.run("fanfold queue show default"), "latency target")
			s.run("fanfold queue pause default")
			s.submit("mail", 200, behavior{Takes: time.Minute})
			s.healthyFor(3 * time.Minute)
			s.run("fanfold queue resume default")
			s.healthyFor(90 * time.Second)
			s.alerts("BACKED_UP", "latency target of 2")
			s.run("fanfold queue set default --latency-target default")
			s.healthyFor(time.Minute)
		},
		"small maps wait for each other": func(s *site) {
			mail := s.task("mail")
			pair := sdk.NewWorkflow("pair", func(items sdk.Ref[[]behavior]) sdk.Ref[[]int] {
				return sdk.Each(items, mail)
			})
			s.worker("w", pair)
			s.run("fanfold queue set default --latency-target 2m")
			items := slices.Repeat([]behavior{{Takes: time.Minute}}, 2)
			_, err := sdk.SubmitBatch(s.Context(), s.client, pair, slices.Repeat([][]behavior{items}, 100))
			s.must(err)
			time.Sleep(2 * time.Minute)
			s.alerts("BACKED_UP", "latency target of 2")
			s.contains(s.get("/ui/form?do=queue.purge&name=default"), "canceled in default", "Clear queue")
		},
		"a hung job holds a key":    func(s *site) { playKey(s, s.line(behavior{Fault: "hang"}), "10 jobs behind") },
		"a failing job holds a key": func(s *site) { playKey(s, s.line(behavior{Fault: "fail"}), "connection refused") },
		"a paused job holds a key": func(s *site) {
			holder := s.line(behavior{Fault: "fail"})
			s.run("fanfold job pause " + holder)
			playKey(s, holder, "is paused")
		},
		"most jobs expire": func(s *site) {
			s.worker("w", s.task("mail"))
			stop := s.traffic(80, 30*time.Second, behavior{Takes: 20 * time.Second}, sdk.StartWithin(5*time.Second))
			s.contains(s.run(s.alerts("EXPIRING", "missed the deadline").Command), "CANCELED")
			stop()
			time.Sleep(5 * time.Minute)
			s.submit("mail", 20, behavior{})
			s.allEnd()
		},
		"a worker kills its jobs": func(s *site) {
			s.worker("bad", sdk.NewTask("mail", func(context.Context, behavior) (int, error) {
				return 0, sdk.Permanent(errors.New("status 401"))
			}))
			s.worker("good", s.task("mail"))
			stop := s.traffic(1, 300*time.Millisecond, behavior{})
			time.Sleep(30 * time.Second)
			stop()
			s.alerts("WORKER_FAILING", "Worker bad")
		},
	})
}

// playLimit holds a backlog back for 3 minutes. A tenant that stays paused excuses no other.
func playLimit(s *site, code, limit string, options ...sdk.SubmitOption) {
	s.worker("w", s.task("mail"))
	s.run("fanfold queue set default --latency-target 2m")
	s.run("fanfold limit set task mail --pause 24h --partition suspended")
	s.submit("mail", 1, behavior{}, sdk.Partition("suspended"))
	s.run("fanfold limit set task mail " + limit)
	s.submit("mail", 100, behavior{Takes: time.Minute}, options...)
	s.healthyFor(3 * time.Minute)
	s.run("fanfold limit set task mail --concurrency 100")
	s.healthyFor(90 * time.Second)
	s.alerts(code, "latency target of 2")
}

// startMap runs the task mail for each of some items.
func (s *site) startMap(items []behavior, options ...sdk.EachOption) {
	mail := s.task("mail")
	all := sdk.NewWorkflow("all", func(items sdk.Ref[[]behavior]) sdk.Ref[[]int] {
		return sdk.Each(items, mail, options...)
	})
	s.worker("w", all)
	_, err := all.Submit(s.Context(), s.client, items)
	s.must(err)
}

func TestHealthyCluster_BadInputsAreNotSevere(t *testing.T) {
	inputs := func(bad ...int) []behavior {
		all := make([]behavior, 300)
		for _, i := range bad {
			all[i] = behavior{Takes: 10 * time.Second, Fault: "fail"}
		}
		return all
	}
	asMap := func(s *site, items []behavior) { s.startMap(items) }
	asBatch := func(s *site, items []behavior) {
		s.worker("w", s.task("mail"))
		_, err := sdk.SubmitBatch(s.Context(), s.client, s.task("mail"), items)
		s.must(err)
	}
	play := func(start func(*site, []behavior), items []behavior, later time.Duration) func(*site) {
		return func(s *site) {
			start(s, items)
			s.healthyFor(20 * time.Minute)
			s.healthyFor(later)
			s.listed("FAILING")
		}
	}
	six := inputs(7, 57, 107, 157, 207, 299)
	playAll(t, map[string]func(*site){
		"the last of a map":   play(asMap, inputs(299), 0),
		"the last of a batch": play(asBatch, inputs(299), 0),
		"six of a map":        play(asMap, six, 0),
		"six of a batch":      play(asBatch, six, 2*time.Hour),
	})
}

func playKey(s *site, holder, evidence string) {
	time.Sleep(20 * time.Minute)
	s.contains(s.alerts("KEY_HELD", evidence).Command, holder)
	s.contains(s.run("fanfold job cancel "+holder), "pass a key on")
	s.allEnd()
}

func TestHealthyCluster_RequestedWaitsAreNotSevere(t *testing.T) {
	playAll(t, map[string]func(*site){
		"a scheduled run progresses in a child": func(s *site) {
			mail := s.task("mail")
			s.worker("w", mail, durable.Define("report", func(ctx context.Context, _ int) (_ int, err error) {
				for i := 0; i < 20 && err == nil; i++ {
					_, err = durable.Call(ctx, mail, behavior{Takes: 2 * time.Minute})
				}
				return 0, err
			}))
			s.run("fanfold schedule set s --every 1m --workflow report -i 0")
			s.healthyFor(20 * time.Minute)
			s.listed("SCHEDULE_BLOCKED")
			s.contains(s.get("/ui/schedules"), "did not run")
		},
		"a large map-reduce has one bad input": func(s *site) {
			add := sdk.NewTask("add", func(_ context.Context, all []int) (int, error) { return len(all), nil })
			mail := s.task("mail")
			count := sdk.NewWorkflow("count", func(items sdk.Ref[[]behavior]) sdk.Ref[int] {
				return sdk.Fold(sdk.Each(items, mail), add)
			})
			s.worker("w", count)
			s.run("fanfold queue set default --latency-target 2m")
			items := slices.Repeat([]behavior{{Takes: 30 * time.Second}}, 500)
			items[3] = behavior{Fault: "fail"}
			_, err := count.Submit(s.Context(), s.client, items)
			s.must(err)
			s.healthyFor(22 * time.Minute)
			s.listed("BACKED_UP")
			s.healthyFor(20 * time.Minute)
			s.listed("FAILING")
		},
		"the items of a map outlast the target": func(s *site) {
			s.run("fanfold queue set default --latency-target 1m")
			s.startMap(slices.Repeat([]behavior{{Takes: 200 * time.Second}}, 40))
			s.healthyFor(8 * time.Minute)
			s.listed("BACKED_UP")
		},
		"the holder of a key snoozes": func(s *site) {
			s.run("fanfold queue set default --latency-target 1m")
			s.line(behavior{Fault: "snooze"})
			s.healthyFor(3*time.Minute, "KEY_HELD")
		},
		"a rate limit paces the jobs of a key": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run("fanfold queue set default --latency-target 1m")
			s.run("fanfold limit set task mail --rate 1/1m")
			s.submit("mail", 10, behavior{Takes: 55 * time.Second}, ordered)
			s.healthyFor(5 * time.Minute)
		},
		"an operator pauses a tenant": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run("fanfold queue set default --latency-target 1m")
			s.run("fanfold limit set task mail --pause 24h --partition acme")
			s.run("fanfold limit set task mail --pause 24h")
			s.submit("mail", 2, behavior{}, sdk.Partition("acme"))
			s.submit("mail", 3, behavior{}, sdk.Partition("zeta"))
			s.run("fanfold limit delete task mail --kind pause")
			s.run("fanfold bulk retry-now --state THROTTLED")
			s.healthyFor(6 * time.Minute)
			s.contains(s.run("fanfold limit list"), "only acme")
			s.contains(s.listed("THROTTLED").Evidence, "2 tasks", "in partition acme")
			s.resolve(s.listed("THROTTLED"))
		},
	})
}

func TestBulk_SelectsByTheTimeOfFailure(t *testing.T) {
	onSite(t, func(s *site) {
		s.worker("w", s.task("mail"))
		s.submit("mail", 3, behavior{Fault: "die"}, sdk.RunIn(time.Minute))
		time.Sleep(70 * time.Second)
		s.contains(s.run("fanfold bulk retry --since 30s --dry-run"), "select 3 jobs instead of 0")
		s.contains(s.run("fanfold bulk retry --since 30s --time finished --dry-run"), "3 jobs would be")
	})
}

func TestBulk_CountsSuccessfulJobsAsSkipped(t *testing.T) {
	onSite(t, func(s *site) {
		s.worker("w", s.task("mail"))
		s.submit("mail", 3, behavior{})
		time.Sleep(time.Second)
		s.contains(s.run("fanfold bulk cancel --task mail --dry-run"), "skipping 3 matching jobs")
	})
}

func TestSchedules_ShowTheOutcomeOfTheLastRun(t *testing.T) {
	onSite(t, func(s *site) {
		s.worker("w", s.task("mail"))
		s.run(`fanfold schedule set s --every 1m --task mail -i {"Fault":"die"}`)
		time.Sleep(70 * time.Second)
		s.contains(s.get("/ui/schedules"), `class="state failure"`)
	})
}

func TestRetry_WaitsOnlyMinutesForAFullWorker(t *testing.T) {
	onSite(t, func(s *site) {
		s.worker("full", s.task("mail"))
		s.submit("mail", 8, behavior{Takes: time.Hour})
		time.Sleep(time.Second)
		attempts := make(chan struct{}, 100) // of the good input
		s.worker("idle", sdk.NewTask("mail", func(_ context.Context, b behavior) (int, error) {
			if b.Fault == "" {
				attempts <- struct{}{}
				if len(attempts) > 1 {
					return 0, nil
				}
			}
			return 0, errors.New("cannot read it")
		}))
		s.traffic(1, 5*time.Second, behavior{Fault: "fail"})
		time.Sleep(time.Minute)
		s.submit("mail", 1, behavior{})
		time.Sleep(4 * time.Minute)
		if len(attempts) != 1 {
			s.Fatalf("the retry has not waited: %d attempts", len(attempts))
		}
		s.contains(s.get("/ui/workers"), `<td class="wide"><strong>full`, "8 of 8")
		time.Sleep(2*time.Minute + time.Second)
		if len(attempts) != 2 {
			s.Fatalf("%d attempts after 6 minutes", len(attempts))
		}
	})
}
