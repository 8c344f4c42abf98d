package data_test

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	flatSales   = regionSales.Written(data.AsLines)
	calledSales = durable.Define("called",
		func(ctx context.Context, in data.Replacement[regionSale]) ([]data.File, error) {
			return durable.Call(ctx, replacedSales, in)
		})
)

// salesOf has two partitions.
func salesOf(day int, text string) data.Source[regionSale] {
	return data.List(regionSale{day, "a", text}, regionSale{day, "a", text})
}

// exportForms start an export of day 1.
var exportForms = map[string]func(s site, out, text string) exportJob{
	"Written": func(s site, out, text string) exportJob {
		return startExport(s, flatSales, salesOf(1, text).To(out))
	},
	"ReplacingAll": func(s site, out, text string) exportJob {
		return startExport(s, replacedSales, salesOf(1, text).To(out).ReplacingAll())
	},
	"ReplacedRows": func(s site, out, text string) exportJob {
		return startExport(s, replacedSales, salesOf(1, text).To(out).Replacing("1"))
	},
}

// gate stops the first caller that reaches a point.
type gate struct {
	point   atomic.Value
	reached chan struct{}
	opened  chan error
}

func newGate() *gate { return &gate{reached: make(chan struct{}), opened: make(chan error)} }

func (g *gate) pass(point string) error {
	if !g.point.CompareAndSwap(point, "") {
		return nil
	}
	g.reached <- struct{}{}
	return <-g.opened
}

// stop starts a job, and returns when it has reached the point.
func (g *gate) stop(point string, start func() exportJob) exportJob {
	g.point.Store(point)
	job := start()
	<-g.reached
	return job
}

// bucket has a point before each change, named after the file.
func (g *gate) bucket(dir string) string {
	return watchStore(dir, func(operation, name string) error { return g.pass(operation + " " + path.Base(name)) })
}

// gatedWorker has points such as "stage" and "after stage".
func (s site) gatedWorker(inner ...sdk.Interceptor) *gate {
	g := newGate()
	stops := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		step := path.Base(sdk.Info(ctx).Step)
		if err := g.pass(step); err != nil {
			return nil, err
		}
		result, err := next(ctx, input)
		if err != nil {
			return nil, err
		}
		return result, g.pass("after " + step)
	}
	s.startWorker(sdk.WorkerConfig{Slots: 8, Interceptors: append([]sdk.Interceptor{stops}, inner...)},
		flatSales, replacedSales, calledSales, regionSales)
	return g
}

// settle advances the virtual clock, so that every job does what it can.
func settle() { time.Sleep(2 * time.Second) }

func (s site) wantWaiting(job exportJob) {
	s.Helper()
	settle()
	status, err := s.client.Status(s.Context(), job.ID())
	s.must(err)
	if status.GetFinishedMs() != 0 {
		s.Errorf("the job has not waited: %s", status.GetState())
	}
}

// wantExport checks that the visible files are _SUCCESS and two parts with a text.
func (s site) wantExport(dir, text string) {
	s.Helper()
	got := contents(s.T, dir)
	_, success := got["_SUCCESS"]
	if !success || !strings.Contains(got["part-00000.txt"], text) || !strings.Contains(got["part-00001.txt"], text) {
		s.Errorf("got %q, want an export of %q", got, text)
	}
}

// publishing is a point in a bucket at which an export has its turn, and has begun to change parts.
const publishing = "change part-00001.txt"

var errOutage = sdk.Permanent(errors.New("an outage"))

func TestExports_TakeTurns(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		other := s.in("other")
		other.gatedWorker()
		for _, start := range exportForms {
			dir := s.TempDir()
			out := g.bucket(dir)
			first := g.stop(publishing, func() exportJob { return start(s, out, "1st") })
			second := start(other, out, "2nd")
			other.wantWaiting(second)
			third := start(s, out, "3rd")
			s.wantWaiting(third)
			g.opened <- nil
			s.must(errors.Join(s.outcome(first), s.outcome(second), s.outcome(third)))
			s.wantExport(dir, "3rd")
			if left := filesBelow(s.T, dir); len(left) != 3 {
				s.Errorf("the exports have left %q", left)
			}
		}
	})
}

func TestExports_OfOtherDaysDoNotWait(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		first := g.stop(publishing, func() exportJob { return exportForms["ReplacedRows"](s, out, "one") })
		finished(s, replacedSales, salesOf(10, "ten").To(out).Replacing("10"))
		if _, err := os.Stat(dir + "/out/_SUCCESS"); err == nil {
			s.Error("_SUCCESS stands beside an unfinished export")
		}
		g.opened <- nil
		s.must(s.outcome(first))
		s.wantExport(dir, "ten")
	})
}

func TestExport_WaitsForOneThatIsAboutToWriteSuccess(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		first := g.stop("change _SUCCESS", func() exportJob { return exportForms["ReplacedRows"](s, out, "one") })
		second := startExport(s, replacedSales, salesOf(2, "two").To(out).Replacing("2"))
		settle()
		if parts, _ := filepath.Glob(dir + "/out/day=2/*/part-*"); len(parts) > 0 {
			s.Errorf("%q are written already", parts)
		}
		g.opened <- nil
		s.must(errors.Join(s.outcome(first), s.outcome(second)))
	})
}

func TestExport_ThatIsCanceledChangesNothingOrFinishes(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		s.must(s.outcome(exportForms["Written"](s, out, "old")))
		for _, c := range [][2]string{{"after stage", "old"}, {"end", "old"}, {publishing, "new"}} {
			job := g.stop(c[0], func() exportJob { return exportForms["Written"](s, out, "new") })
			s.must(job.Cancel(s.Context(), "a mistake"))
			settle()
			g.opened <- nil
			settle()
			s.wantExport(dir, c[1])
		}
		if left := filesBelow(s.T, dir); len(left) != 3 {
			s.Errorf("the exports have left %q", left)
		}
	})
}

func TestExport_ThatIsCanceledBlocksOnlyUntilItHasFinished(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		first := g.stop(publishing, func() exportJob { return exportForms["ReplacedRows"](s, out, "1st") })
		s.must(first.Cancel(s.Context(), "a mistake"))
		second := exportForms["ReplacingAll"](s, out, "2nd")
		s.wantWaiting(second)
		g.opened <- nil
		s.must(s.outcome(second))
		s.wantExport(dir, "2nd")
	})
}

func TestExport_RetryRepairsButReplacesNoLaterExport(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		check := func(point, out, dir string, start func(s site, out, text string) exportJob) {
			fail := func(text string) exportJob {
				job := g.stop(point, func() exportJob { return start(s, out, text) })
				g.opened <- errOutage
				wantError(s.T, s.outcome(job), "an outage")
				settle()
				return job
			}
			outdated := fail("1st")
			later := fail("2nd")
			s.must(later.Retry(s.Context()))
			s.must(s.outcome(later))
			s.must(outdated.Retry(s.Context()))
			wantError(s.T, s.outcome(outdated), "a later export")
			settle() // its other task may not have started yet, and would stop at the next job's gate
			s.wantExport(dir, "2nd")
		}
		for _, start := range exportForms {
			for _, point := range testrun.Sized([]string{"end"}, []string{"map", "prepare", "stage", "end"}) {
				for out, dir := range destinations(s.T, nil) {
					check(point, out, dir, start)
				}
			}
		}
		out := s.TempDir()
		check("called", out, out, func(s site, out, text string) exportJob {
			return startExport(s, calledSales, salesOf(1, text).To(out).Replacing("1"))
		})
	})
}

func TestExport_RepeatsItsLastStepAfterALaterExport(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		out := s.TempDir()
		first := g.stop("after end", func() exportJob { return exportForms["ReplacedRows"](s, out, "1st") })
		s.must(s.outcome(exportForms["ReplacedRows"](s, out, "2nd")))
		g.opened <- errors.New("the result is lost")
		s.must(s.outcome(first))
		s.wantExport(out, "2nd")
	})
}

func TestExport_KeepsOrRewritesItsStagedFiles(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		out := s.TempDir()
		first := g.stop("end", func() exportJob { return exportForms["ReplacingAll"](s, out, "1st") })
		s.must(s.outcome(exportForms["ReplacedRows"](s, out, "2nd")))
		if staged, _ := filepath.Glob(out + "/*/*/.new-*"); len(staged) != 2 || os.Remove(staged[0]) != nil {
			s.Errorf("the staged files are %q", staged)
		}
		g.opened <- nil
		s.must(s.outcome(first))
		s.wantExport(out, "1st")
	})
}

func TestWrite_TakesTurnsWithJobs(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		_, table := finished(s, regionSales, salesOf(1, "direct"))
		written := make(chan error)
		write := func(ctx context.Context) {
			_, err := table.Write(ctx, out, data.AsLines)
			written <- err
		}
		job := g.stop(publishing, func() exportJob { return exportForms["Written"](s, out, "job") })
		go write(s.Context())
		time.Sleep(5 * time.Minute) // the job's heartbeats keep its turn
		g.opened <- nil
		s.must(errors.Join(s.outcome(job), <-written))
		s.wantExport(dir, "direct")

		ctx, cancel := context.WithCancel(s.Context())
		g.stop(publishing, func() exportJob { go write(ctx); return nil })
		cancel() // it has begun to publish, so it finishes
		job = exportForms["Written"](s, out, "job")
		s.wantWaiting(job)
		g.opened <- nil
		s.must(errors.Join(<-written, s.outcome(job)))
		s.wantExport(dir, "job")
	})
}

// dropClaims makes the running exports look like those of frozen workers, which send no heartbeats.
func dropClaims(dir string) error {
	claims, err := filepath.Glob(dir + "/.export-*")
	for _, claim := range claims {
		err = errors.Join(err, os.Remove(claim))
	}
	return err
}

func TestExport_ThatWasFrozenMarksWhatItHasDamaged(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := texts(s.T, map[string]string{"out/part-00001.txt": "old"})
		out := g.bucket(dir)
		_, table := finished(s, regionSales, salesOf(1, "2nd"))
		job := g.stop("change part-00001.txt", func() exportJob {
			return startExport(s, flatSales, data.List(regionSale{}).To(out))
		})
		s.must(dropClaims(dir + "/out"))
		_, err := table.Write(s.Context(), out, data.AsLines)
		g.opened <- nil
		s.must(err)
		wantError(s.T, s.outcome(job), "a later export")
		if _, err := os.Stat(dir + "/out/_SUCCESS"); err == nil || s.editionIn(out) != "marked" {
			s.Errorf("the output looks complete: %q", contents(s.T, dir))
		}
	})
}
