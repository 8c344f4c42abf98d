//go:build full

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func playAll(t *testing.T, plays map[string]func(*site)) {
	for name, play := range plays {
		t.Run(name, func(t *testing.T) { onSite(t, play) })
	}
}

func TestIncidents_AreSevereUntilTheyAreResolved(t *testing.T) {
	playAll(t, map[string]func(*site){
		"a mail server is down": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 120, behavior{Fault: "fail"})
			s.alerts("FAILING", "connection refused")
			s.contains(s.get("/metrics"),
				`fanfold_task_attempts_failed_total{namespace="default",queue="default",task="mail"} 600`+"\n",
				`fanfold_task_retrying_tasks{namespace="default",queue="default",task="mail"} 120`+"\n")
			time.Sleep(22 * time.Minute) // no attempt fails for long
			s.resolve(s.alerts("FAILING", "120 cases"))
		},
		"one task keeps failing, and many snooze": func(s *site) {
			s.worker("w", s.task("invoice"), s.task("poll"))
			s.submit("invoice", 1, behavior{Fault: "fail"})
			time.Sleep(22 * time.Minute)
			s.submit("invoice", 200, behavior{})
			s.submit("poll", 5100, behavior{Fault: "snooze"})
			s.resolve(s.alerts("FAILING", "invoice", "failed 7 times"))
		},
		"every job of a quiet task dies": func(s *site) {
			s.worker("w", s.task("mail"))
			for range 7 {
				s.submit("mail", 1, behavior{Fault: "die"})
				time.Sleep(time.Minute)
			}
			s.run(s.alerts("FAILING", "7 of 7").Command)
			s.resolve(s.listed("DEAD_JOBS"))
		},
		"a task was renamed": func(s *site) {
			s.worker("new", s.task("mail.v2"))
			s.run("fanfold schedule set weekly --every 168h --task mail -i {}")
			s.run(s.listed("NO_WORKER_FOR_TASK").Command)
			s.run("fanfold submit --task mail -i {} --run-in 24h")
			s.contains(s.listed("NO_WORKER_FOR_TASK").Evidence, "schedule weekly and 1 delayed")
			s.submit("mail", 300, behavior{})
			time.Sleep(5 * time.Minute)
			s.contains(s.run(s.alerts("NO_WORKER_FOR_TASK", "300 tasks").Command), "NO_WORKER")
			s.worker("old", s.task("mail"))
			s.allEnd()
		},
		"all tasks back off for hours": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 50, behavior{Fault: "later"})
			time.Sleep(7 * time.Minute)
			s.resolve(s.alerts("FAILING", "50 cases"))
		},
		"the runs of a renamed task expire": func(s *site) {
			s.worker("new", s.task("mail.v2"))
			s.run("fanfold schedule set s --every 70s --queue-wait 30s --task mail -i {}")
			time.Sleep(6 * time.Minute)
			s.run(s.alerts("NO_WORKER_FOR_TASK").Command)
			s.worker("old", s.task("mail"))
			s.allEnd()
		},
		"a rate limit never ends": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 20, behavior{Fault: "busy"})
			time.Sleep(16 * time.Minute)
			s.resolve(s.alerts("THROTTLED", "reported a rate limit"))
		},
		"no worker starts": func(s *site) {
			s.submit("mail", 1, behavior{})
			time.Sleep(5 * time.Minute)
			s.contains(s.run(s.alerts("NO_WORKERS").Command), "NO_WORKER")
			s.worker("w", s.task("mail"))
			s.allEnd()
		},
		"hung handlers fill the slots": func(s *site) { playHang(s, "BACKED_UP") },
		"a hung handler fills a limit": func(s *site) {
			s.run("fanfold limit set task mail --concurrency 1")
			playHang(s, "THROTTLED")
		},
		"jobs died long ago": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 250, behavior{Fault: "die"})
			time.Sleep(16 * time.Minute)
			s.resolve(s.alerts("DEAD_JOBS", "250 failed jobs", "status 401"))
		},
		"a queue is at its quota":     func(s *site) { playQuota(s, "queue set default --budget jobs=2,bytes=1GB") },
		"a namespace is at its quota": func(s *site) { playQuota(s, "namespace set default --jobs 2") },
		"the cluster is at its quota": func(s *site) {
			s.run("fanfold cluster budget jobs=1")
			s.run("fanfold submit --task mail -i {} --run-in 24h")
			s.run(s.alerts("QUOTA_FULL", "The cluster").Command + " jobs=2")
			s.allEnd()
		},
		"an endpoint answers 503": func(s *site) { playWebhook(s, 503) },
		"an endpoint answers 410": func(s *site) { playWebhook(s, 410) },
		"a handler reports an absurd rate limit": func(s *site) {
			s.worker("w", s.task("mail"))
			s.submit("mail", 20, behavior{Fault: "limit"})
			time.Sleep(5 * time.Minute)
			s.resolve(s.alerts("THROTTLED", "reported a rate limit", "ends in 23 h"))
		},
		"deploys restart a task": func(s *site) {
			s.submit("export", 1, behavior{Takes: 6 * time.Minute})
			playRestarts(s, s.task("export"))
		},
		"deploys restart the step of a function": func(s *site) {
			playRestarts(s, s.startFunction(1, 6*time.Minute))
		},
		"a worker lacks a mount": func(s *site) {
			stop := s.worker("bad", sdk.NewTask("mail", func(context.Context, behavior) (int, error) {
				return 0, errors.New("no such file")
			}))
			s.worker("good1", s.task("mail"))
			s.worker("good2", s.task("mail"))
			for range 40 {
				_, err := s.task("mail").Submit(s.Context(), s.client, behavior{}, sdk.AtMostOnce())
				s.must(err)
				time.Sleep(300 * time.Millisecond)
			}
			s.contains(s.run(s.alerts("WORKER_FAILING", "Worker bad").Command), "bad")
			stop()
			s.submit("mail", 20, behavior{})
			retry := s.listed("DEAD_JOBS").Command
			s.contains(s.run(retry+" --dry-run"), "at most once")
			s.run(retry + " --no-effect mail")
			s.allEnd()
		},
	})
}

func playHang(s *site, code string) {
	stop := s.worker("hung", s.task("mail"))
	s.submit("mail", 50, behavior{Fault: "hang"})
	time.Sleep(15 * time.Minute)
	s.contains(s.run(s.alerts(code, "on worker hung").Command), "hung")
	s.broken.Store(false)
	stop()
	s.worker("restarted", s.task("mail"))
	s.allEnd()
}

func playQuota(s *site, set string) {
	s.worker("w", s.task("mail"))
	s.run("fanfold " + set)
	for range 2 {
		s.run("fanfold submit --task mail -i {} --run-in 24h")
	}
	s.run("fanfold schedule set tick --every 12m --task mail -i {}")
	time.Sleep(12 * time.Minute)
	s.run(s.alerts("QUOTA_FULL", "Unfinished jobs: 2").Command)
	s.resolve(s.alerts("SCHEDULE_REJECTED", "tick", "its quota is 2"))
}

func playWebhook(s *site, status int) {
	s.worker("w", s.task("mail"))
	s.receiver("good", 200)
	s.receiver("bad", status)
	s.submit("mail", 20, behavior{})
	time.Sleep(5 * time.Minute)
	s.resolve(s.alerts("WEBHOOK_FAILING", "endpoint bad", fmt.Sprint(status)))
}

func playRestarts(s *site, export sdk.Registrable) {
	stop := s.worker("v0", export)
	for v := range 5 {
		s.healthyFor(time.Minute, "LONG_WAITS")
		next := s.worker(fmt.Sprint("v", v+1), export)
		stop()
		stop = next
	}
	s.contains(s.run(s.alerts("INTERRUPTED", "5 times").Command), "RELEASED")
	time.Sleep(time.Minute)
	s.allEnd()
}

// startFunction submits a durable function whose steps each take some time.
func (s *site) startFunction(steps int, each time.Duration) sdk.Registrable {
	f := durable.Define("sync", func(ctx context.Context, _ int) (_ int, err error) {
		for i := 0; i < steps && err == nil; i++ {
			_, err = durable.Step(ctx, "copy", func(ctx context.Context) (int, error) {
				select {
				case <-time.After(each):
				case <-ctx.Done():
				}
				return 0, ctx.Err()
			})
		}
		return 0, err
	})
	_, err := f.Submit(s.Context(), s.client, 0)
	s.must(err)
	return f
}

func TestHealthyCluster_HasNoSevereProblem(t *testing.T) {
	threeWorkers := func(s *site) {
		for i := range 3 {
			s.worker(fmt.Sprint("w", i), s.task("mail"))
		}
	}
	trickle := func(s *site, jobs int, every time.Duration) {
		for range jobs {
			s.submit("mail", 1, behavior{})
			s.healthyFor(every)
		}
	}
	endedOutage := func(s *site, jobs int) {
		threeWorkers(s)
		s.submit("mail", jobs, behavior{Fault: "fail"})
		time.Sleep(10 * time.Minute)
		s.broken.Store(false)
		s.submit("mail", 5, behavior{})
		trickle(s, 3, 20*time.Second)
		s.contains(s.listed("FAILING").Title, "after an outage")
		s.healthyFor(12 * time.Minute)
		s.allEnd()
	}
	playAll(t, map[string]func(*site){
		"low traffic": func(s *site) {
			threeWorkers(s)
			s.receiver("good", 200)
			trickle(s, 3, 6*time.Minute)
			s.contains(s.get("/ui/overview"), "Nothing needs attention")
		},
		"a few bad inputs": func(s *site) {
			threeWorkers(s)
			s.submit("mail", 3, behavior{Fault: "gone"})
			s.healthyFor(time.Second)
			s.contains(s.get("/ui/overview"), "Workflow mail has 3 failed jobs")
			s.submit("mail", 27, behavior{Fault: "die"})
			s.healthyFor(6 * time.Minute)
			trickle(s, 10, 5*time.Second)
			s.contains(s.listed("DEAD_JOBS").Command, "dead groups") // not one retry for both errors
		},
		"one worker's turn always has the bad input": func(s *site) {
			threeWorkers(s)
			for range 7 {
				s.submit("mail", 1, behavior{Fault: "long"})
				s.healthyFor(time.Second)
				trickle(s, 2, time.Second)
			}
			s.contains(s.listed("DEAD_JOBS").Command, "dead groups") // the messages may differ beyond the cut
		},
		"parents handle the failures of their children": func(s *site) {
			mail := s.task("mail")
			parent := durable.Define("order", func(ctx context.Context, b behavior) (bool, error) {
				_, err := durable.Call(ctx, mail, b)
				return err == nil, nil
			})
			s.worker("w", mail, parent)
			for range 10 { // under a tenth of the attempts fail
				s.submit("mail", 100, behavior{})
				_, err := sdk.SubmitBatch(s.Context(), s.client, parent, slices.Repeat([]behavior{{Fault: "die"}}, 10))
				s.must(err)
				s.healthyFor(5 * time.Second)
			}
			if all := s.problems(); len(all) > 0 {
				s.Errorf("handled failures are listed: %v", all)
			}
		},
		"deploys": func(s *site) {
			units := []sdk.Registrable{s.task("export"), s.startFunction(100, 40*time.Second)}
			s.submit("export", 3, behavior{Takes: time.Hour, Saves: true})
			for v := range 7 {
				stop := s.worker(fmt.Sprint("v", v), units...)
				s.healthyFor(90*time.Second, "INTERRUPTED", "LONG_WAITS")
				stop()
				s.healthyFor(20 * time.Second)
				if p := s.listed("NO_WORKERS"); time.Since(time.UnixMilli(p.SinceMs)) > time.Minute {
					s.Fatalf("the time on a worker counts as a wait: %v", p)
				}
			}
		},
		"a deploy with an old backlog": func(s *site) {
			stop := s.worker("old", s.task("mail"))
			s.submit("mail", 400, behavior{Takes: 10 * time.Second})
			s.healthyFor(6 * time.Minute)
			stop()
			s.healthyFor(2 * time.Minute)
			s.listed("NO_WORKERS")
		},
		"long tasks with a backlog": func(s *site) {
			s.worker("w", s.task("encode"))
			s.submit("encode", 8, behavior{Takes: 6 * time.Minute})
			s.submit("encode", 20, behavior{Takes: 20 * time.Minute})
			s.healthyFor(25 * time.Minute)
			s.listed("BACKED_UP")
		},
		"an outage has ended":                func(s *site) { endedOutage(s, 50) },
		"an outage has ended at low traffic": func(s *site) { endedOutage(s, 3) },
		"an operator pauses a task": func(s *site) {
			threeWorkers(s)
			s.run("fanfold limit set task mail --pause 24h")
			trickle(s, 1, 6*time.Minute)
			s.resolve(s.listed("THROTTLED"))
		},
		"scaling to zero": func(s *site) {
			s.run("fanfold submit --task mail -i {} --run-in 24h")
			for range 2 {
				s.healthyFor(6*time.Minute, "NO_WORKERS", "NO_WORKER_FOR_TASK")
				trickle(s, 1, 3*time.Minute)
				s.worker("w", s.task("mail"))()
			}
		},
	})
}
