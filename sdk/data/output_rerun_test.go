package data_test

import (
	"context"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// clockedStore dates its files by the bubble's clock.
type clockedStore struct {
	data.Store
	dir    string
	behind time.Duration
}

type clockedWriter struct {
	data.Writer
	path   string
	behind time.Duration
}

func (s clockedStore) Create(ctx context.Context, name string) (data.Writer, error) {
	w, err := s.Store.Create(ctx, name)
	return clockedWriter{w, s.dir + "/" + name, s.behind}, err
}

func (w clockedWriter) Commit(bool) error {
	if err := w.Writer.Commit(false); err != nil {
		return err
	}
	return os.Chtimes(w.path, time.Time{}, time.Now().Add(-w.behind))
}

func clockedBucket(dir string, behind time.Duration) string {
	data.Register("clocked", func(string) (data.Store, error) {
		store, err := data.Open(dir)
		return clockedStore{store, dir, behind}, err
	})
	return "clocked://" + strings.ReplaceAll(dir, "/", "-")
}

// failedExport returns a job that has failed at a point.
func (s site) failedExport(g *gate, point, form, out string) exportJob {
	job := g.stop(point, func() exportJob { return exportForms[form](s, out, "failed") })
	g.opened <- errOutage
	wantError(s.T, s.outcome(job), "an outage")
	settle()
	return job
}

func (s site) retried(job exportJob) error {
	s.must(job.Retry(s.Context()))
	return s.outcome(job)
}

func (s site) wantText(got, want string) {
	s.Helper()
	if !strings.Contains(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

func TestExport_RetryReplacesNoLaterExportOutsideItsHistory(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		_, table := finished(s, regionSales, salesOf(1, "direct"))
		dir := s.TempDir()
		out := clockedBucket(dir, 0)
		write := func() {
			_, err := table.WriteRows(s.Context(), out, data.AsLines, "day", "region")
			s.must(err)
		}
		write()
		s.must(s.retried(s.failedExport(g, "begin", "WrittenRows", out)))

		job := s.failedExport(g, "begin", "WrittenRows", out)
		write()
		wantError(s.T, s.retried(job), "a later export")
		s.wantExport(dir, "direct")

		earlier := s.failedExport(g, "begin", "ReplacedRows", out)
		job = s.failedExport(g, "begin", "ReplacedRows", out)
		s.must(s.retried(earlier))
		s.must(s.retried(job)) // its parts are newer than this job, but its rows are not

		job = s.failedExport(g, "begin", "ReplacedRows", out)
		store(s.T)
		s.must(s.outcome(exportForms["ReplacedRows"](s, out, "other store")))
		wantError(s.T, s.retried(job), "a later export")
		s.wantExport(dir, "other store")
	})
}

func TestExport_RetryNoticesThatItCannotCompareTimes(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		out := texts(s.T, map[string]string{"part-00000.txt": "dated by the real clock"})
		s.must(s.retried(s.failedExport(g, "begin", "Written", out)))
		s.wantText(logged(), "the destination's clock")
	})
}

func TestExport_RetryNoticesALaterExportUnderASlowClock(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		_, table := finished(s, regionSales, salesOf(1, "direct"))
		out := clockedBucket(s.TempDir(), 40*time.Second)
		job := s.failedExport(g, "begin", "WrittenRows", out)
		_, err := table.WriteRows(s.Context(), out, data.AsLines, "day", "region")
		s.must(err)
		s.must(s.retried(job))
		s.wantText(logged(), "the destination's clock")
	})
}

func TestWrittenRows_IsRetriedAfterAForkOfAnotherDay(t *testing.T) {
	for _, hasHistory := range []bool{true, false} {
		onSite(t, func(s site) {
			if !hasHistory {
				s.denyHistory()
			}
			g := s.gatedWorker()
			for _, step := range []string{"write", "end"} {
				dir := s.TempDir()
				out := clockedBucket(dir, 0)
				first := s.failedExport(g, "begin", "WrittenRows", out)
				var failed []exportJob
				for _, day := range []int{2, 3} {
					start := func() exportJob { return startExport(s, salesByDay, salesOf(day, "failed").To(out)) }
					job := g.stop("end", start)
					g.opened <- errOutage
					wantError(s.T, s.outcome(job), "an outage")
					failed = append(failed, job)
				}
				fork, err := s.client.Fork(s.Context(), failed[1].ID(), step, repeatAll)
				s.must(err)
				s.must(s.outcome(salesByDay.Attach(s.client, fork)))
				s.must(s.retried(first))
				s.must(s.retried(failed[0]))
				if left := filesBelow(s.T, dir); len(left) != 7 {
					s.Errorf("got %q, want _SUCCESS and two parts for each of three days", left)
				}
			}
		})
	}
}

func (s site) denyHistory() {
	s.Setenv(data.AddressVariable, watchStore(s.TempDir(), func(_, name string) error {
		if strings.HasPrefix(name, "exports/") {
			return fs.ErrPermission
		}
		return nil
	}))
}

func TestWritten_NeedsNoPermissionForTheHistory(t *testing.T) {
	onSite(t, func(s site) {
		s.denyHistory()
		g := s.gatedWorker()
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		out := clockedBucket(s.TempDir(), 0)
		job := s.failedExport(g, "begin", "Written", out)
		s.must(s.outcome(exportForms["Written"](s, out, "later")))
		if log := logged(); strings.Contains(log, "output:") {
			s.Errorf("Await has logged %q", log)
		}
		s.must(s.retried(job))
		s.wantText(logged(), "may not read exports/")
		s.must(data.Sweep(s.Context(), s.client))
	})
}

func TestExport_ForkFromWithinATurnTakesItsOwn(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		fork := func(job exportJob, step string) exportJob {
			id, err := s.client.Fork(s.Context(), job.ID(), step, repeatAll, sdk.WithForce())
			s.must(err)
			return flatSales.Attach(s.client, id)
		}
		for _, form := range []string{"Written", "WrittenRows"} {
			dir := s.TempDir()
			out := g.bucket(dir)
			job := s.failedExport(g, "end", form, out)
			s.must(s.outcome(fork(job, "end")))
			s.wantExport(dir, "failed")
			s.wantText(logged(), "fork from the step prepare")

			other := g.stop("end", func() exportJob { return exportForms[form](s, out, "other") })
			forked := fork(job, "write")
			s.wantWaiting(forked)
			s.wantText(contents(s.T, dir)["part-00000.txt"], "other")
			g.opened <- nil
			s.must(s.outcome(other))
			s.must(s.outcome(forked))
			s.wantExport(dir, "failed")

			forked = g.stop("end", func() exportJob { return fork(job, "write") })
			other = exportForms[form](s, out, "other")
			s.wantWaiting(other)
			g.opened <- nil
			s.must(s.outcome(forked))
			s.must(s.outcome(other))
			s.wantExport(dir, "other")
		}
		job := s.failedExport(g, "end", "ReplacedRows", s.TempDir())
		wantError(s.T, s.outcome(fork(job, "end")), "fork from the step prepare")
	})
}

func TestExport_BesideAFailedOneInAnotherLayout(t *testing.T) {
	onSite(t, func(s site) {
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		for form, dir := range map[string]string{"Written": "", "WrittenRows": "day=2/", "ReplacedRows": "day=2/"} {
			out := texts(s.T, map[string]string{dir + ".new-part-00000.csv-00": ""})
			s.must(s.outcome(exportForms[form](s, out, "new")))
			s.wantText(logged(), "an export of csv to "+out)
			if _, err := os.Stat(out + "/_SUCCESS"); os.IsNotExist(err) != (form == "ReplacedRows") {
				s.Errorf("%s: _SUCCESS: %v", form, err)
			}
		}
	}, flatSales, salesByDay, replacedSales)
}

var repeatAll = sdk.WithAnswers(sdk.Answers{Repeat: []string{"*"}})
