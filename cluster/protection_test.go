package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard"
)

func TestProtection_EveryNodeShowsWhatTheBackupToldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		get := func(id, path string) string {
			t.Helper()
			res, err := leader.http.Get("http://" + id + ":2" + path)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			body, err := io.ReadAll(res.Body)
			if err != nil || res.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s, %v: %s", path, res.Status, err, body)
			}
			return string(body)
		}
		// report returns the time that the nodes agree on, once a third has shown it.
		report := func(claim, says string) time.Time {
			t.Helper()
			get(others[0], fmt.Sprintf("/backup/changes?cluster=%s&after=1&%s", leader.ClusterID(), claim))
			want := w.nodes[others[0]].Status().Restorable
			w.until("the nodes agree", func() bool {
				return leader.Status().Restorable == want && w.nodes[others[1]].Status().Restorable == want
			})
			page := get(others[1], dashboard.Path+"cluster")
			if !strings.Contains(page, says) || !strings.Contains(page, "1 failure tolerated") {
				t.Errorf("the dashboard does not say %q:\n%s", says, page)
			}
			return time.UnixMilli(want.UntilMS)
		}
		expectMetric := func(name string, want int64) {
			t.Helper()
			found := regexp.MustCompile(`\nfanfold_` + name + ` (.*)`).FindStringSubmatch(get(others[1], "/metrics"))
			if found == nil {
				t.Fatalf("there is no metric %s", name)
			}
			if got, _ := strconv.ParseFloat(found[1], 64); int64(got) != want {
				t.Errorf("%s is %v, want %d", name, got, want)
			}
		}

		before := time.Now().Truncate(time.Millisecond)
		_, index := w.submit(leader)
		acknowledged := time.Now()
		time.Sleep(10 * time.Second)
		checked := func(index uint64) string { return fmt.Sprint("kept=", index) }
		report("kept", "none has reported")              // an older backup checks nothing
		report(checked(index+1000), "none has reported") // of a history that was rolled back
		if got := report(checked(index-1), "restorable until"); got.Before(before) || got.After(acknowledged) {
			t.Errorf("without the job of %v, it is restorable until %v", acknowledged, got)
		}

		now := time.Now()
		got := report(checked(leader.Status().AppliedIndex), "restorable until")
		if got.After(now) || now.Sub(got) > time.Second {
			t.Errorf("at %v, an idle cluster is restorable until %v", now, got)
		}
		expectMetric("restorable_until_timestamp_seconds", got.Unix())
		expectMetric("failures_tolerated", 1)

		report("broken", "unprotected")
		expectMetric("restorable_until_timestamp_seconds", 0)
	})
}

func TestProtection_TheLastReportSurvivesAPowerFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1")
		for _, broken := range []bool{false, true} {
			n := w.leader("n1")
			_, index := w.submit(n)
			if broken {
				index = 0
			}
			n.noteRestorable(index, time.Now().UnixMilli())
			want := n.Status().Restorable
			if (want.BrokenMS != 0) != broken || (want.UntilMS != 0) == broken {
				t.Fatalf("broken is %t, and the node reports %+v", broken, want)
			}
			time.Sleep(2 * historyInterval)
			w.crash("n1", true, nil)
			time.Sleep(time.Hour)
			if got := w.start("n1").Status().Restorable; got != want {
				t.Errorf("after the restart, the node reports %+v, want %+v", got, want)
			}
		}
	})
}
