//go:build full

package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestIncidents_TheAlertFollowsFailedJobs(t *testing.T) {
	hang := behavior{Fault: "hang"}
	playAll(t, map[string]func(*site){
		"every job times out": func(s *site) {
			s.worker("w", s.task("mail"))
			stop := s.traffic(1, 20*time.Second, hang, sdk.JobTimeout(2*time.Second))
			time.Sleep(5 * time.Minute)
			s.alerts("JOBS_FAILING", "workflow mail", "exceeded its timeout")
			s.contains(s.run("fanfold queue show default"), "task mail", "2.0s")
			stop()
			time.Sleep(5 * time.Second)
			s.resolve(s.listed("DEAD_JOBS"))
		},
		"a batch times out at once": func(s *site) {
			s.submit("mail", 20, hang, sdk.JobTimeout(2*time.Second))
			time.Sleep(5 * time.Minute)
			s.alerts("JOBS_FAILING", "20 of 20 jobs")
		},
		"parents handle every failure": func(s *site) {
			mail := s.task("mail")
			parent := durable.Define("order", func(ctx context.Context, b behavior) (bool, error) {
				_, err := durable.Call(ctx, mail, b)
				return err == nil, nil
			})
			s.worker("w", mail, parent)
			_, err := sdk.SubmitBatch(s.Context(), s.client, parent, slices.Repeat([]behavior{{Fault: "die"}}, 60))
			s.must(err)
			s.healthyFor(6*time.Minute, "JOBS_FAILING")
		},
		"an operator keeps retrying one job": func(s *site) {
			s.worker("w", s.task("mail"))
			job, err := s.task("mail").Submit(s.Context(), s.client, behavior{Fault: "die"})
			s.must(err)
			for range 6 {
				s.healthyFor(5*time.Second, "JOBS_FAILING")
				s.run("fanfold job retry " + job.ID())
			}
		},
		"retries succeed": func(s *site) {
			var failed sync.Map
			flaky := sdk.NewTask("flaky", func(_ context.Context, n int) (int, error) {
				if _, again := failed.LoadOrStore(n, true); n%5 == 0 && !again {
					return 0, errors.New("connection reset")
				}
				return n, nil
			})
			s.worker("w", flaky)
			for round := range 12 {
				inputs := make([]int, 50)
				for i := range inputs {
					inputs[i] = 50*round + i
				}
				_, err := sdk.SubmitBatch(s.Context(), s.client, flaky, inputs)
				s.must(err)
				s.healthyFor(8 * time.Second)
			}
			s.contains(s.listed("FAILING").Evidence, "120 of ", "succeed when they are retried")
		},
		"one order in twenty is declined": func(s *site) {
			s.worker("w", s.task("mail"))
			for range 22 {
				s.submit("mail", 95, behavior{})
				s.submit("mail", 5, behavior{Fault: "die"})
				s.healthyFor(10*time.Second, "JOBS_FAILING")
			}
			s.contains(s.listed("DEAD_JOBS").Title, "110 failed jobs")
			s.contains(s.run("fanfold queue show default"), "BUSY SLOTS", "task mail")
		},
	})
}

func TestIncidents_FailingSchedules(t *testing.T) {
	const failing = ` --task mail -i {"Fault":"die"}`
	playAll(t, map[string]func(*site){
		"a nightly run fails, and its job is deleted": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run("fanfold schedule set backup --cron @daily" + failing)
			id := strings.Fields(s.run("fanfold schedule trigger backup"))[0]
			p := s.alerts("SCHEDULE_FAILING", "backup", "status 401")
			s.contains(s.run(p.Command), "FAILURE", "50ms", "status 401")
			s.contains(s.get("/ui/schedule?name=backup&runs=all"), id, "status 401")
			s.run("fanfold job purge " + id)
			s.alerts("SCHEDULE_FAILING")
			s.contains(s.get("/ui/schedule?name=backup"), `class="state failure"`, "no longer stored")
			s.broken.Store(false)
			s.run("fanfold schedule trigger backup")
			s.allEnd()
		},
		"a fork replaces the failed run": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run("fanfold schedule set backup --cron @daily" + failing)
			id := strings.Fields(s.run("fanfold schedule trigger backup"))[0]
			time.Sleep(time.Second)
			s.run("fanfold job fork --repeat * " + id)
			s.alerts("SCHEDULE_FAILING") // the fork has failed too
			s.resolve(s.listed("DEAD_JOBS"))
			s.contains(s.run("fanfold schedule show backup"), "SUCCESS", "replaced by job")
			s.run("fanfold job purge " + id)
			s.allEnd()
		},
		"the next run makes up for one": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run(`fanfold schedule set s --every 35m --task mail -i {"Fault":"die","Takes":120000000000}`)
			time.Sleep(38 * time.Minute)
			s.broken.Store(false)
			time.Sleep(32*time.Minute + 30*time.Second) // the second run is in progress
			s.healthyFor(time.Minute)
			s.listed("SCHEDULE_FAILING")
			time.Sleep(time.Minute)
			s.healthyFor(time.Second, "SCHEDULE_FAILING")
		},
		"skipped runs lie between two failures": func(s *site) {
			s.worker("w", s.task("mail"))
			s.run(`fanfold schedule set s --every 5s --task mail -i {"Fault":"die","Takes":90000000000}`)
			s.healthyFor(3 * time.Minute)
			s.alerts("SCHEDULE_FAILING", "runs of schedule s")
			s.run("fanfold schedule pause s")
			s.contains(fmt.Sprint(s.problems()), "DEAD_JOBS")
			if strings.Contains(fmt.Sprint(s.problems()), "SCHEDULE_FAILING") {
				s.Error("a paused schedule is a problem")
			}
		},
	})
}

func TestErrors_AddressesAreOneGroup(t *testing.T) {
	onSite(t, func(s *site) {
		mail := sdk.NewTask("mail", func(_ context.Context, to string) (int, error) {
			if !s.broken.Load() {
				return 0, nil
			}
			// The cause lies beyond the part of the message that the dead-letter queue keeps.
			cause := "does not exist"
			if to == "full" {
				cause = "is full"
			}
			err := fmt.Errorf("%s@example.com: %s the mailbox %s", to, strings.Repeat("so ", 80), cause)
			return 0, sdk.Permanent(err)
		})
		s.worker("w", mail)
		_, err := sdk.SubmitBatch(s.Context(), s.client, mail, []string{"ann", "joann", "bob", "full"})
		s.must(err)
		time.Sleep(time.Second)
		row := regexp.MustCompile(`(?m)^([0-9a-f]{16}) +(\d+) `)
		groups := row.FindAllStringSubmatch(s.run("fanfold dead groups"), -1)
		if len(groups) != 2 || groups[0][2] != "3" {
			s.Fatalf("the groups are %q", groups)
		}
		s.contains(s.run("fanfold bulk retry --dry-run --fingerprint "+groups[0][1]), "3 jobs would be")
		// Each fingerprint that a program reads selects one customer, as it did in 0.7.
		for _, list := range []string{"list", "groups"} {
			field := regexp.MustCompile(`"fingerprint": ?"(\w+)"`)
			fingerprints := field.FindAllStringSubmatch(s.run("fanfold dead "+list+" -o json"), -1)
			if len(fingerprints) < 4 {
				s.Fatalf("dead %s has the fingerprints %q", list, fingerprints)
			}
			for _, f := range fingerprints {
				s.contains(s.run("fanfold bulk retry --dry-run --fingerprint "+f[1]), "1 jobs would be")
			}
		}
		s.broken.Store(false)
		s.run("fanfold bulk retry --fingerprint " + groups[0][1])
		time.Sleep(5 * time.Second)
		s.contains(s.listed("DEAD_JOBS").Title, "has 1 failed job")
	})
}

func TestErrors_FirstSeenOutlastsTheTaskThatHadIt(t *testing.T) {
	onSite(t, func(s *site) {
		s.worker("w", s.task("mail"))
		s.submit("mail", 1, behavior{Fault: "later"})
		time.Sleep(time.Second)
		s.run("fanfold bulk cancel --task mail")
		time.Sleep(3 * time.Minute)
		s.submit("mail", 1, behavior{Fault: "later"})
		time.Sleep(5 * time.Second)
		s.contains(s.get("/ui/errors"), "status 503", ">3 min", ">4 s ago")
	})
}
