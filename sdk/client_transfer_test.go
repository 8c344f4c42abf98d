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
	const warning = "the upload of a large value keeps failing"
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
			wantEqual(t, strings.Count(l.clientLogs.String(), warning), test.warnings)
			wantEqual(t, strings.Count(l.clientLogs.String(), "bad gateway"), test.warnings)
			s.ack("", report)
			stop()
			s.leave()
			<-done
		})
	}
}

// On a full link, every connection is lost before a large report has passed.
func TestWorker_WarnsOfAReportThatOutlivesItsLinks(t *testing.T) {
	for _, test := range []struct{ size, links, warnings int }{{100 << 10, 1, 0}, {100 << 10, 3, 1}, {100, 3, 0}} {
		synctest.Test(t, func(t *testing.T) {
			large := sdk.NewTask("large", func(context.Context, int) (string, error) {
				return strings.Repeat("x", test.size), nil
			})
			l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
			s := l.next(t, false)
			s.assign("large", "1", 0, 1)
			report := s.reports(1)[0]
			for range test.links {
				time.Sleep(3 * time.Second)
				s.kill()
				s = l.next(t, true)
				s.reports(1)
			}
			wantEqual(t, strings.Count(l.clientLogs.String(), "keeps failing"), test.warnings)
			s.ack("", report)
			stop()
			s.leave()
			<-done
		})
	}
}

func TestWorker_UploadsAResultOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := sdk.NewTask("large", func(context.Context, int) (string, error) {
			return strings.Repeat("x", 300<<10), nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
		const perChunk = 45 * time.Second // longer than the default timeout of a call
		l.node.probeTime = perChunk / 2
		var tries atomic.Int64
		l.node.transfer = func() error {
			if tries.Add(1) > 20 {
				t.Error("the tries keep timing out")
				return nil
			}
			time.Sleep(perChunk)
			return nil
		}
		s := l.next(t, false)
		s.assign("large", "1", 0, 1)
		report := s.reports(1)[0]
		if report.GetResult().GetBlob() == nil {
			t.Errorf("the report is %v, want the result", report)
		}
		s.ack("", report)
		stop()
		s.leave()
		<-done
		time.Sleep(perChunk) // the node's handlers end
	})
}

func TestWorker_EndsTheSlowUploadOfACanceledTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := sdk.NewTask("large", func(context.Context, int) (string, error) {
			return strings.Repeat("x", 4<<20), nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
		const perChunk = 20 * time.Second
		l.node.probeTime = perChunk / 4
		l.node.transfer = func() error {
			time.Sleep(perChunk)
			return nil
		}
		s := l.next(t, false)
		s.assign("large", "1", 0, 1)
		for began := time.Now(); time.Since(began) < 2*time.Minute; { // by then, the chunks pass
			s.answer(<-s.in)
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
			wantEqual(t, strings.Count(l.clientLogs.String(), "blocked"), 1)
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
