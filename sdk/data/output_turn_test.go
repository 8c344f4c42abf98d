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
	salesByDay  = regionSales.WrittenRows(data.AsLines, "day", "region")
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
	"WrittenRows": func(s site, out, text string) exportJob {
		return startExport(s, salesByDay, salesOf(1, text).To(out))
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

// gatedWorker has points such as "write" and "after write".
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
		flatSales, salesByDay, replacedSales, calledSales, regionSales)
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

var errOutage = sdk.Permanent(errors.New("an outage"))

func TestExports_TakeTurns(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		other := s.in("other")
		other.gatedWorker()
		for _, start := range exportForms {
			dir := s.TempDir()
			out := g.bucket(dir)
			first := g.stop("write", func() exportJob { return start(s, out, "1st") })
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
		for _, form := range []string{"WrittenRows", "ReplacedRows"} {
			dir := s.TempDir()
			out := g.bucket(dir)
			first := g.stop("after begin", func() exportJob { return exportForms[form](s, out, "one") })
			finished(s, salesByDay, salesOf(10, "ten").To(out))
			s.wantExport(dir, "ten")
			g.stop("end", func() exportJob { g.opened <- nil; return first })
			if _, err := os.Stat(dir + "/out/_SUCCESS"); err == nil {
				s.Errorf("%s has published under another export's _SUCCESS", form)
			}
			g.opened <- nil
			s.must(s.outcome(first))
		}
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

func TestExport_ThatIsCanceledBlocksOnlyUntilItHasStopped(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		out := s.TempDir()
		first := g.stop("write", func() exportJob { return exportForms["ReplacedRows"](s, out, "1st") })
		s.must(first.Cancel(s.Context(), "a mistake"))
		second := exportForms["WrittenRows"](s, out, "2nd")
		s.wantWaiting(second)
		g.opened <- nil
		s.must(s.outcome(second))
		s.wantExport(out, "2nd")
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
			for _, point := range testrun.Sized([]string{"end"}, []string{"map", "begin", "write", "end"}) {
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
		first := g.stop("end", func() exportJob { return exportForms["WrittenRows"](s, out, "1st") })
		s.must(s.outcome(exportForms["ReplacedRows"](s, out, "2nd")))
		_, table := finished(s, regionSales, salesOf(1, "3rd"))
		_, err := table.WriteRows(s.Context(), out, data.AsLines, "day", "region")
		s.must(err)
		if staged, _ := filepath.Glob(out + "/*/*/.new-*"); len(staged) != 2 || os.Remove(staged[0]) != nil {
			s.Errorf("the staged files are %q", staged)
		}
		g.opened <- nil
		s.must(s.outcome(first))
		s.wantExport(out, "1st")
	})
}

func TestWrite_FailsTheJobWhoseTurnItTakes(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker()
		dir := s.TempDir()
		out := g.bucket(dir)
		_, table := finished(s, regionSales, salesOf(1, "2nd"))
		job := g.stop("change part-00001.txt", func() exportJob { return exportForms["Written"](s, out, "1st") })
		settle()
		_, err := table.Write(s.Context(), out, data.AsLines)
		g.opened <- nil
		s.must(err)
		wantError(s.T, s.outcome(job), "a later export")
		s.wantExport(dir, "2nd")
	})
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
		_, err := table.Write(s.Context(), out, data.AsLines)
		g.opened <- nil
		s.must(err)
		wantError(s.T, s.outcome(job), "a later export")
		if _, err := os.Stat(dir + "/out/_SUCCESS"); err == nil || s.editionIn(out) != "marked" {
			s.Errorf("the output looks complete: %q", contents(s.T, dir))
		}
	})
}

func TestWritten_NoticesPartsInAnotherLayout(t *testing.T) {
	onSite(t, func(s site) {
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		finished(s, flatSales, salesOf(1, "new").To(texts(s.T, map[string]string{"part-00000.txt.gz": "old"})))
		if log := logged(); !strings.Contains(log, "part-00000.txt.gz") {
			s.Errorf("Await has logged %q", log)
		}
	}, flatSales)
}
