package sdk_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestWorker_WarnsOfAnUploadThatKeepsFailing(t *testing.T) {
	const warning = "the upload of a result keeps failing"
	for _, test := range []struct {
		outage   time.Duration
		warnings int
	}{{2 * time.Second, 0}, {20 * time.Second, 1}, {100 * time.Second, 2}} {
		synctest.Test(t, func(t *testing.T) {
			large := sdk.NewTask("large", func(context.Context, int) (string, error) {
				return strings.Repeat("x", 300<<10), nil
			})
			l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
			over := time.Now().Add(test.outage)
			l.node.transfer = func() error {
				if time.Now().Before(over) {
					return connect.NewError(connect.CodeUnavailable, errors.New("bad gateway"))
				}
				return nil
			}
			s := l.next(t, false)
			s.assign("large", "1", 0, 1)
			report := s.reports(1)[0]
			if report.GetResult().GetBlob() == nil {
				t.Errorf("the report is %v, want the result", report)
			}
			wantEqual(t, strings.Count(l.logs.String(), warning), test.warnings)
			wantEqual(t, strings.Count(l.logs.String(), "bad gateway"), test.warnings)
			s.ack("", report)
			stop()
			s.leave()
			<-done
		})
	}
}

func TestWorker_DeliversResultsToANodeOfRelease09(t *testing.T) {
	for _, size := range []int{100 << 10, 300 << 10} {
		synctest.Test(t, func(t *testing.T) {
			large := sdk.NewTask("large", func(context.Context, int) (string, error) {
				return strings.Repeat("x", size-len(`""`)), nil
			})
			l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
			l.node.isRelease09 = true
			s := l.next(t, false)
			s.assign("large", "1", 0, 1)
			report := s.reports(1)[0]
			result := report.GetResult()
			wantEqual(t, len(result.GetInline())+len(l.node.blobs[string(result.GetBlob().GetId())]), size)
			s.ack("", report)
			stop()
			s.leave()
			<-done
		})
	}
}

func TestWorker_EndsTheUploadOfACanceledTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := sdk.NewTask("large", func(context.Context, int) (string, error) {
			return strings.Repeat("x", 4<<20), nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
		l.node.transfer = func() error {
			time.Sleep(2 * time.Second)
			return nil
		}
		s := l.next(t, false)
		s.assign("large", "1", 0, 1)
		if m := <-s.in; len(m.Finished) != 1 {
			t.Errorf("the worker has sent %v, want that the handler has finished", m)
		}
		revoke := &apiv1.Revoke{Fence: &apiv1.Fence{Index: 1}, Cause: "JOB_CANCELED"}
		s.send(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{revoke}})
		report := s.reports(1)[0]
		if !report.GetRelease() {
			t.Errorf("the report is %v, want a release", report)
		}
		s.ack("", report)
		stop()
		s.leave()
		<-done
		time.Sleep(2 * time.Second) // the node's handler ends
	})
}

func TestWorker_ADrainEndsWhenItsUploadStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := sdk.NewTask("large", func(context.Context, int) (string, error) {
			return strings.Repeat("x", 300<<10), nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
		l.node.transfer = func() error { return connect.NewError(connect.CodeUnavailable, errors.New("bad gateway")) }
		s := l.next(t, false)
		s.assign("large", "1", 0, 1)
		<-s.in
		began := time.Now()
		stop()
		s.leave()
		<-done
		if took := time.Since(began); took < 59*time.Second || took > 63*time.Second {
			t.Errorf("the drain took %v, want four TTLs", took)
		}
		wantEqual(t, l.logs.has("unconfirmed results"), true)
	})
}

func TestWorker_KeepsAResultWhoseUploadIsRejected(t *testing.T) {
	codes := []connect.Code{connect.CodeUnauthenticated, connect.CodePermissionDenied, connect.CodeUnimplemented}
	for _, code := range codes {
		synctest.Test(t, func(t *testing.T) {
			large := sdk.NewTask("large", func(context.Context, int) (string, error) {
				return strings.Repeat("x", 300<<10), nil
			})
			l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
			over := time.Now().Add(20 * time.Second)
			var rejections atomic.Int64
			l.node.transfer = func() error {
				if !time.Now().Before(over) {
					return nil
				}
				rejections.Add(1)
				return connect.NewError(code, errors.New("blocked"))
			}
			s := l.next(t, false)
			s.assign("large", "1", 0, 1)
			report := s.reports(1)[0]
			if report.GetResult().GetBlob() == nil {
				t.Errorf("after %v, the report is %v, want the result", code, report)
			}
			if n := rejections.Load(); n > 20 {
				t.Errorf("after %v, the upload was tried %d times in 20 s", code, n)
			}
			wantEqual(t, strings.Count(l.logs.String(), "blocked"), 1)
			s.ack("", report)
			stop()
			s.leave()
			<-done
		})
	}
}

func TestWorker_WarnsOfATaskWhoseInputIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, tInc)
		l.node.transfer = func() error { return connect.NewError(connect.CodePermissionDenied, errors.New("blocked")) }
		s := l.next(t, false)
		began := time.Now()
		s.send(&apiv1.WorkResponse{Assignments: []*apiv1.Assignment{{
			Fence: &apiv1.Fence{Index: 1}, Task: new(apiv1.Task), Kind: tInc.Name(), Job: "JOB", Queue: "default",
			Large: true,
		}}})
		report := s.reports(1)[0]
		wantEqual(t, report.Unstarted, true)
		if took := time.Since(began); took < time.Second {
			t.Errorf("the task was given back after %v, so it would circle without a pause", took)
		}
		for _, want := range []string{"cannot be transferred", "job=JOB", "blocked"} {
			if !l.logs.has(want) {
				t.Errorf("the worker's log lacks %q", want)
			}
		}
		s.ack("", report)
		stop()
		s.leave()
		<-done
	})
}
