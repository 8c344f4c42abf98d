package data_test

import (
	"bytes"
	"context"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// asOldGraph gives the steps of an export into directories the inputs that release 0.6 gives them.
func asOldGraph(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	switch path.Base(sdk.Info(ctx).Step) {
	case "prepare":
		return []byte("[]"), nil
	case "begin":
		input = bytes.Replace(input, []byte(`"surveyed":[]`), []byte(`"surveyed":null`), 1)
	}
	return next(ctx, input)
}

// withoutSurvey answers a survey as a worker of release 0.6 does.
func withoutSurvey(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	if path.Base(sdk.Info(ctx).Step) == "survey" {
		return []byte("null"), nil
	}
	return next(ctx, input)
}

// withoutTurn makes the result of the step "begin" look like that of a worker of release 0.6.
func withoutTurn(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	result, err := next(ctx, input)
	return regexp.MustCompile(`"turn":"\d+"`).ReplaceAll(result, []byte(`"turn":""`)), err
}

func TestWrittenRows_WithoutASurveyIsRetriedAfterAnotherDay(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker(withoutSurvey)
		for _, point := range []string{"begin", "end"} {
			out := clockedBucket(s.TempDir(), 0)
			first := s.failedExport(g, point, "WrittenRows", out)
			s.must(s.outcome(startExport(s, salesByDay, salesOf(2, "next day").To(out))))
			s.must(s.retried(first))
		}
	})
}

func TestWrittenRows_OfAnOldGraphTakesItsTurnAtItsDirectories(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker(asOldGraph)
		var rows []regionSale
		for day := 1; day <= 6; day++ { // more partitions than one attempt surveys
			rows = append(rows, regionSale{day, "a", "large"})
		}
		dir := s.TempDir()
		out := clockedBucket(dir, 0)
		start := func() exportJob { return startExport(s, salesByDay, data.List(rows...).To(out)) }
		jobs := []exportJob{g.stop("after begin", start)}
		for _, day := range []int{1, 6} {
			job := startExport(s, salesByDay, salesOf(day, "behind").To(out))
			s.wantWaiting(job)
			jobs = append(jobs, job)
		}
		s.must(s.outcome(startExport(s, salesByDay, salesOf(7, "beside").To(out))))
		settle()
		s.wantExport(dir, "beside") // the jobs that wait have left _SUCCESS alone
		g.opened <- nil
		for _, job := range jobs {
			s.must(s.outcome(job))
		}
	})
}

func TestWrittenRows_OfAnOldGraphHasTooManyDirectoriesForACheckpoint(t *testing.T) {
	testrun.Slow(t)
	onSite(t, func(s site) {
		g := s.gatedWorker(asOldGraph)
		out := clockedBucket(s.TempDir(), 0)
		failed := s.failedExport(g, "end", "WrittenRows", out)
		var rows []regionSale
		for day := range 1100 {
			rows = append(rows, regionSale{day, strings.Repeat("r", 240), "many"})
		}
		s.must(s.outcome(startExport(s, salesByDay, data.List(rows...).To(out))))
		s.must(s.retried(failed))
	})
}

func TestWrittenRows_OfAnOldGraphFailsWithoutSuccess(t *testing.T) {
	onSite(t, func(s site) {
		out := texts(s.T, map[string]string{"_SUCCESS": ""})
		s.failedExport(s.gatedWorker(asOldGraph), "write", "WrittenRows", out)
		if _, err := os.Stat(out + "/_SUCCESS"); !os.IsNotExist(err) {
			s.Errorf("_SUCCESS is still there: %v", err)
		}
	})
}

func TestExport_ThatAnOldWorkerBeganReplacesNoLaterOne(t *testing.T) {
	onSite(t, func(s site) {
		g := s.gatedWorker(withoutTurn)
		for _, form := range []string{"Written", "WrittenRows"} {
			dir := s.TempDir()
			out := clockedBucket(dir, 0)
			job := s.failedExport(g, "write", form, out)
			s.must(s.outcome(exportForms[form](s, out, "later")))
			wantError(s.T, s.retried(job), "a later export")
			s.wantExport(dir, "later")
		}
	})
}

func TestExport_ThatAnOldWorkerBeganHasANoticeOnlyAfterARetry(t *testing.T) {
	const text = "may have mixed its files"
	for _, form := range []string{"Written", "WrittenRows"} {
		onSite(t, func(s site) {
			g := s.gatedWorker(withoutTurn)
			var logged func() string
			s.client, logged = loggingClient(s.T, s.cluster)
			s.must(s.outcome(exportForms[form](s, clockedBucket(s.TempDir(), 0), "first")))
			if got := logged(); strings.Contains(got, text) {
				s.Errorf("%s has a notice without a retry: %s", form, got)
			}
			s.must(s.retried(s.failedExport(g, "write", form, clockedBucket(s.TempDir(), 0))))
			s.wantText(logged(), text)
		})
	}
}
