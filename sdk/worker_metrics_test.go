package sdk_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

func TestWorkerMetrics_TellWhatItDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work := sdk.NewTask("work", func(ctx context.Context, how string) (string, error) {
			time.Sleep(2 * time.Second)
			switch how {
			case "error":
				return "", errors.New("boom")
			case "snooze":
				return "", sdk.Snooze(time.Hour)
			case "limit":
				return "", sdk.RateLimited(errors.New("slow down"), time.Hour)
			case "discard":
				return "", sdk.Discard(errors.New("not wanted"))
			case "hang":
				<-ctx.Done()
				return "", ctx.Err()
			}
			return how, nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 3}}, work)
		tells := func(lines ...string) {
			t.Helper()
			synctest.Wait()
			w := httptest.NewRecorder()
			l.worker.Metrics().ServeHTTP(w, httptest.NewRequest("GET", "/metrics/worker", nil))
			for _, line := range lines {
				if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
					t.Errorf("no %s in\n%s", line, w.Body)
				}
			}
		}
		tells(`fanfold_worker_connected 0`, `fanfold_worker_slots 3`, `fanfold_worker_attempts_total{task="work",outcome="succeeded"} 0`)
		s := l.next(t, false)
		for i, how := range []string{`"ok"`, `"ok"`, `"error"`, `"snooze"`, `"limit"`, `"discard"`} {
			s.assign("work", how, 0, uint64(i+1))
			s.ack("", s.reports(1)...)
		}
		s.assign("work", `"hang"`, 0, 10, 11, 12, 13) // one more than it has slots
		tells(
			`fanfold_worker_connected 1`,
			`fanfold_worker_running_attempts{task="work"} 3`,
			`fanfold_worker_attempts_total{task="work",outcome="succeeded"} 2`,
			`fanfold_worker_attempts_total{task="work",outcome="failed"} 1`,
			`fanfold_worker_attempts_total{task="work",outcome="snoozed"} 1`,
			`fanfold_worker_attempts_total{task="work",outcome="rate_limited"} 1`,
			`fanfold_worker_attempts_total{task="work",outcome="discarded"} 1`,
			`fanfold_worker_attempt_seconds_bucket{task="work",le="0.5"} 0`,
			`fanfold_worker_attempt_seconds_bucket{task="work",le="2.5"} 6`,
			`fanfold_worker_attempt_seconds_bucket{task="work",le="+Inf"} 6`,
			`fanfold_worker_attempt_seconds_sum{task="work"} 12`,
			`fanfold_worker_attempt_seconds_count{task="work"} 6`,
		)
		s.kill()
		tells(`fanfold_worker_connected 0`)
		s = l.next(t, true)
		tells(`fanfold_worker_connected 1`)
		stop()
		go s.leave()
		if err := <-done; err != nil {
			t.Error(err)
		}
		tells(`fanfold_worker_connected 0`, `fanfold_worker_running_attempts{task="work"} 0`, `fanfold_worker_attempts_total{task="work",outcome="returned"} 3`)
	})
}

// The page has each name with its explanation.
func TestWorkerMetrics_ThePageIsTrue(t *testing.T) {
	page, err := os.ReadFile("../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	sdk.NewWorker(nil, sdk.WorkerConfig{}).Metrics().ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	helps := regexp.MustCompile(`(?m)^# HELP (\w+) (.*)$`).FindAllStringSubmatch(w.Body.String(), -1)
	if n := strings.Count(string(page), "\n| `fanfold_worker_"); len(helps) != n || n == 0 {
		t.Errorf("the page has %d names, and %d are served", n, len(helps))
	}
	for _, m := range helps {
		if !regexp.MustCompile("\n\\| `" + m[1] + "` \\|[^|]*\\| " + regexp.QuoteMeta(m[2]) + " \\|\n").Match(page) {
			t.Errorf("docs/metrics.md does not say that %s is %q", m[1], m[2])
		}
	}
}
