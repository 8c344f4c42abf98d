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
			_, err := table.Write(s.Context(), out, data.AsLines)
			s.must(err)
		}
		write()
		s.must(s.retried(s.failedExport(g, "end", "Written", out)))

		job := s.failedExport(g, "end", "Written", out)
		write()
		wantError(s.T, s.retried(job), "a later export")
		s.wantExport(dir, "direct")

		earlier := s.failedExport(g, "end", "Written", out)
		job = s.failedExport(g, "end", "Written", out)
		s.must(s.retried(earlier))
		s.must(s.retried(job)) // its parts are newer than this job, but its rows are not

		job = s.failedExport(g, "end", "Written", out)
		store(s.T)
		s.must(s.outcome(exportForms["Written"](s, out, "other store")))
		wantError(s.T, s.retried(job), "a later export")
		s.wantExport(dir, "other store")
	})
}

func TestExport_RetryFailsIfItCannotCompareTimes(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		out := texts(s.T, map[string]string{"part-00000.txt": "dated by the real clock"})
		wantError(s.T, s.retried(s.failedExport(g, "end", "Written", out)), "the destination's clock")
	})
}

func TestExport_RetrySparesALaterExportUnderASlowClock(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		_, table := finished(s, regionSales, salesOf(1, "direct"))
		out := clockedBucket(s.TempDir(), 40*time.Second)
		job := s.failedExport(g, "end", "Written", out)
		_, err := table.Write(s.Context(), out, data.AsLines)
		s.must(err)
		wantError(s.T, s.retried(job), "the destination's clock")
	})
}

func TestReplacedRows_IsRetriedAfterAnotherDay(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := clockedBucket(dir, 0)
		first := s.failedExport(g, "end", "ReplacedRows", out)
		finished(s, replacedSales, salesOf(2, "next day").To(out).Replacing("2"))
		s.must(s.retried(first))
		if left := filesBelow(s.T, dir); len(left) != 5 {
			s.Errorf("got %q, want _SUCCESS and two parts for each day", left)
		}
	})
}

func (s site) denyHistory() {
	s.Setenv(data.AddressVariable, watchStore(s.TempDir(), func(_, name string) error {
		if strings.HasPrefix(name, "exports/") {
			return fs.ErrPermission
		}
		return nil
	}))
}

func TestWritten_FailsWithoutPermissionForTheHistory(t *testing.T) {
	onSite(t, func(s site) {
		s.denyHistory()
		s.gatedWorker()
		out := texts(s.T, map[string]string{"_SUCCESS": "", "part-00000.txt": "old", "part-00001.txt": "old"})
		wantError(s.T, s.outcome(exportForms["Written"](s, out, "new")), "exports/ in the data store")
		s.wantExport(out, "old")
		s.must(data.Sweep(s.Context(), s.client))
	})
}

func TestExport_ForkStagesItsOwnFiles(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		for _, start := range exportForms {
			out := s.TempDir()
			original := g.stop("end", func() exportJob { return start(s, out, "rows") })
			fork, err := s.client.Fork(s.Context(), original.ID(), "end", repeatAll, sdk.WithForce())
			s.must(err)
			s.must(s.outcome(flatSales.Attach(s.client, fork)))
			s.wantExport(out, "rows")
			if left := filesBelow(s.T, out); len(left) != 6 {
				s.Errorf("got %q, want the fork's output, and the original's claim and staged files", left)
			}
			g.opened <- nil
			s.must(s.outcome(original))
		}
	})
}

func TestExport_WithholdsSuccessBesideAFailedOne(t *testing.T) {
	onSite(t, func(s site) {
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		out := texts(s.T, map[string]string{"day=2/region=a/.new-part-00000.txt-00": ""})
		s.must(s.outcome(exportForms["ReplacedRows"](s, out, "new")))
		s.wantText(logged(), "an export to "+out+"/day=2/region=a/ is running or has failed")
		if _, err := os.Stat(out + "/_SUCCESS"); err == nil {
			s.Error("_SUCCESS was written")
		}
		s.must(s.outcome(exportForms["ReplacingAll"](s, out, "new")))
		s.wantExport(out, "new")
	}, replacedSales)
}

var repeatAll = sdk.WithAnswers(sdk.Answers{Repeat: []string{"*"}})
