package bulk_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	unserved = sdk.NewTask("unserved", func(_ context.Context, n int) (int, error) { return n, nil })
	hourly   = sdk.Retry(sdk.RetryPolicy{First: time.Hour})
)

func TestBulk_SelectsWhatTheListShows(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		customers := []string{"42", "420", "7"}
		post := sdk.NewTask("post", func(_ context.Context, n int) (int, error) {
			return 0, fmt.Errorf("order %d: %s: Status %d", n, strings.Repeat("x", 300), 401+n%2*9)
		})
		s.StartWorker(sdk.WorkerConfig{}, post)
		var ids []string
		for n := range 30 {
			options := []sdk.SubmitOption{hourly, sdk.Attributes(map[string]string{"customer": customers[n%3]})}
			if n >= 25 {
				options = append(options, sdk.RunIn(time.Hour))
			} else if n >= 20 {
				options = append(options, sdk.Queue("idle"))
			}
			ids = append(ids, must(post.Submit(t.Context(), s.Client(), n, options...)).ID())
		}
		time.Sleep(time.Second)
		customer := map[string]string{"customer": "42"}
		for _, tc := range []struct {
			filter   *filter
			want     func(n int) bool
			narrower bool // than the list
		}{
			{filter: &filter{Where: customer}, want: func(n int) bool { return n%3 == 0 }},
			{filter: &filter{Text: "customer=42"}, want: func(n int) bool { return n%3 == 0 }, narrower: true},
			{filter: &filter{Scheduled: true}, want: func(n int) bool { return n >= 25 }},
			{filter: &filter{Scheduled: true, Where: customer}, want: func(n int) bool { return n == 27 }},
			{filter: &filter{Queue: "idle"}, want: func(n int) bool { return n >= 20 && n < 25 }},
			{filter: &filter{State: "RETRY"}, want: func(n int) bool { return n < 20 }},
			{filter: &filter{Error: "status 410"}, want: func(n int) bool { return n < 20 && n%2 == 1 }},
			{filter: &filter{Error: "order * status 401"}, want: func(n int) bool { return n < 20 && n%2 == 0 }},
			{filter: &filter{Error: "order 1"}, want: func(n int) bool { return n == 1 }},
			{filter: &filter{Error: "status*order"}, want: func(int) bool { return false }},
			{filter: &filter{Text: ids[3]}, want: func(n int) bool { return n == 3 }},
			{filter: &filter{Text: "POST"}, want: func(int) bool { return true }},
			{filter: &filter{Workflow: "other"}, want: func(int) bool { return false }},
		} {
			want := map[string]bool{}
			for n, id := range ids {
				if tc.want(n) {
					want[id] = true
				}
			}
			if diff := cmp.Diff(want, s.list(tc.filter)); (diff != "") != tc.narrower {
				t.Errorf("the list for %v (-want +got):\n%s", tc.filter, diff)
			}
			s.apply(op("PAUSE", tc.filter), uint64(len(want)), 0)
			if diff := cmp.Diff(want, s.list(&filter{State: "PAUSED"})); diff != "" {
				t.Errorf("paused by %v (-want +got):\n%s", tc.filter, diff)
			}
			s.apply(op("RESUME", nil), uint64(len(want)), 0)
		}
	})
}

func TestBulk_AppliesOnceToEachJobAcrossAFailover(t *testing.T) {
	run(t, 3, func(t *testing.T, s *site) {
		var runs [41]atomic.Int32
		// It fails again, so each job matches the filter again while the operation runs.
		mail := sdk.NewTask("mail", func(_ context.Context, n int) (int, error) {
			runs[n].Add(1)
			return 0, errors.New("down")
		})
		s.StartWorker(sdk.WorkerConfig{}, mail)
		var lateID string
		for n := range 40 {
			if n == 30 {
				lateID = sdk.NewJobID()
			}
			must(mail.Submit(t.Context(), s.Client(), n, hourly))
		}
		time.Sleep(time.Second)
		request := &apiv1.StartBulkRequest{Operation: op("RETRY_NOW", &filter{Error: "down"}), Jobs: 10, PeriodMs: 1000}
		id := s.start(request)
		must(mail.Submit(t.Context(), s.Client(), 40, hourly, sdk.JobID(lateID)))
		time.Sleep(1550 * time.Millisecond)
		retried := -len(runs)
		for n := range runs {
			retried += int(runs[n].Load())
		}
		if retried != 16 {
			t.Errorf("%d jobs in 1.55 s at ten a second", retried)
		}
		s.KillLeader()
		if status := s.await(id); status.GetDone() != 40 || status.GetState() != "DONE" {
			t.Error(status)
		}
		time.Sleep(10 * time.Second)
		for n := range 40 {
			if runs[n].Load() != 2 {
				t.Errorf("job %d has run %d times", n, runs[n].Load())
			}
		}
		if runs[40].Load() != 1 {
			t.Error("a job that was submitted later, with an older ID, was retried")
		}
		events := must(s.api.ListAudit(t.Context(), &apiv1.ListAuditRequest{Namespace: "default"}))
		if all := events.GetDeeds(); len(all) != 1 || !strings.Contains(all[0].GetWhat(), `RETRY_NOW filter=(error "down")`) {
			t.Errorf("audit events: %v", all)
		}
	})
}

func TestBulk_StopsAndKeepsToItsPreview(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		for n := range 10 {
			must(unserved.Submit(t.Context(), s.Client(), n))
		}
		cancel := op("CANCEL", nil)
		id := s.start(&apiv1.StartBulkRequest{Operation: cancel, Jobs: 1, PeriodMs: 1000})
		time.Sleep(2500 * time.Millisecond)
		must(s.api.StopRedrive(t.Context(), &apiv1.StopRedriveRequest{Id: id}))
		preview := must(s.api.PreviewBulk(t.Context(), &apiv1.PreviewBulkRequest{Operation: cancel}))
		time.Sleep(10 * time.Second)
		s.wantJobs("CANCELED", 3)

		must(unserved.Submit(t.Context(), s.Client(), 10))
		cancel.Cutoff = preview.GetCutoff()
		s.apply(cancel, 7, 0)
		s.start(&apiv1.StartBulkRequest{Namespace: "other", Operation: op("DELETE", nil)})
		s.apply(op("RETRY", nil), 0, 0)
		s.wantJobs("CANCELED", 10)
		s.apply(op("RETRY", &filter{State: "CANCELED"}), 10, 0)
		s.apply(op("DELETE", nil), 0, 0)
		s.apply(op("CANCEL", nil), 11, 0)
		s.apply(op("DELETE", nil), 11, 0)
		s.wantJobs("", 0)
	})
}

func TestBulk_LeavesCompensationsAlone(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		order := durable.Define("order", func(ctx context.Context, n int) (int, error) {
			durable.CompensateWithKey(ctx, "charge", unserved, func(string) int { return n })
			if _, err := durable.Step(ctx, "charge", func(context.Context) (int, error) { return n, nil }); err != nil {
				return 0, err
			}
			return durable.Call(ctx, unserved, n)
		})
		s.StartWorker(sdk.WorkerConfig{}, order)
		must(order.Submit(t.Context(), s.Client(), 1))
		time.Sleep(time.Second)
		s.apply(op("CANCEL", nil), 1, 0)
		s.wantJobs("CANCELED", 2)
		s.wantJobs("COMPENSATING", 1)
		s.apply(op("CANCEL", nil), 0, 1)
		s.apply(op("DELETE", nil), 0, 2)
		s.wantJobs("COMPENSATING", 1)
	})
}

func TestBulk_RewindsEachJobToItsOwnEntry(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		var price, earlierSteps atomic.Int32
		order := durable.Define("order", func(ctx context.Context, n int) (int32, error) {
			for range n {
				_, _ = durable.Step(ctx, "pick", func(context.Context) (int32, error) { return earlierSteps.Add(1), nil })
			}
			if n == 0 {
				return 0, sdk.Permanent(errors.New("no items"))
			}
			quoted, err := durable.Step(ctx, "quote", func(context.Context) (int32, error) { return price.Load(), nil })
			if err == nil && quoted == 0 {
				err = sdk.Permanent(errors.New("no price"))
			}
			return quoted, err
		})
		s.StartWorker(sdk.WorkerConfig{}, order)
		for n := range 4 {
			must(order.Submit(t.Context(), s.Client(), n))
		}
		must(unserved.Submit(t.Context(), s.Client(), 1))
		time.Sleep(time.Second)
		price.Store(5)
		rewind := &apiv1.BulkOperation{Action: "REWIND", All: true, From: "quote"}
		s.apply(rewind, 0, 4)
		rewind.Answers = &apiv1.Answers{SameKey: []string{"quote"}}
		s.apply(rewind, 3, 1)
		s.wantJobs("SUCCESS", 3)
		if earlierSteps.Load() != 1+2+3 {
			t.Errorf("the earlier steps have run %d times", earlierSteps.Load())
		}
	})
}

func TestBulk_RewindsNoJobThatOnlySnoozes(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		var labels [2]atomic.Int32
		order := durable.Define("order", func(ctx context.Context, n int) (int, error) {
			_, _ = durable.Step(ctx, "label", func(context.Context) (int32, error) { return labels[n].Add(1), nil })
			return durable.Step(ctx, "ship", func(context.Context) (int, error) {
				return 0, []error{sdk.Snooze(time.Hour), errors.New("bad label")}[n]
			})
		})
		s.StartWorker(sdk.WorkerConfig{}, order)
		for n := range labels {
			must(order.Submit(t.Context(), s.Client(), n, hourly))
		}
		time.Sleep(time.Second)
		answers := &apiv1.Answers{SameKey: []string{"*"}}
		s.apply(&apiv1.BulkOperation{Action: "REWIND", All: true, From: "label", Answers: answers}, 1, 0)
		if labels[0].Load() != 1 || labels[1].Load() != 2 {
			t.Errorf("the healthy job has %d labels, and the failing one %d", labels[0].Load(), labels[1].Load())
		}
	})
}

func TestBulk_LeavesAChildToItsParentInAnEarlierBatch(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		var repaired atomic.Bool
		charge := sdk.NewTask("charge", func(_ context.Context, declined bool) (int, error) {
			if declined || !repaired.Load() {
				return 0, sdk.Permanent(errors.New("not charged"))
			}
			return 1, nil
		})
		order := durable.Define("order", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, charge, true)
			return durable.Call(ctx, charge, false)
		})
		s.StartWorker(sdk.WorkerConfig{}, order, charge)
		for n := range 3 {
			must(order.Submit(t.Context(), s.Client(), n))
			time.Sleep(time.Second)
		}
		repaired.Store(true)
		status := s.await(s.start(&apiv1.StartBulkRequest{Operation: op("RETRY", nil), Jobs: 1, PeriodMs: 1000}))
		if status.GetDone() != 3 || status.GetRejected() != 0 {
			t.Error(status)
		}
		s.apply(op("RETRY", nil), 0, 0)
		s.wantJobs("SUCCESS", 6)
	})
}

func TestErrorGroups_NameMessagesThatSelectTheirJobs(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		post := sdk.NewTask("post", func(_ context.Context, n int) (int, error) {
			status := 401
			if n%10 == 9 {
				status = 410
			}
			return 0, sdk.Permanent(fmt.Errorf("order %d for %q:\nstatus %d", 395+n, strings.Repeat("a ", n), status))
		})
		s.StartWorker(sdk.WorkerConfig{}, post)
		for n := range 30 {
			must(post.Submit(t.Context(), s.Client(), n))
		}
		time.Sleep(time.Second)
		groups := must(s.api.ListDeadGroups(t.Context(), &apiv1.ListDeadGroupsRequest{})).GetGroups()
		got := map[string]uint64{}
		for _, m := range groups[0].GetMessages() {
			got[m.GetText()] = m.GetCount()
			s.apply(op("DELETE", &filter{Fingerprint: "1", Error: m.GetText()}), 0, 0)
			s.apply(op("DELETE", &filter{Fingerprint: groups[0].GetFingerprint(), Error: m.GetText()}), m.GetCount(), 0)
		}
		want := map[string]uint64{"order * for *:\nstatus 401": 27, "order * for *:\nstatus 410": 3}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestBulk_RejectsAFilterThatMaySelectTooMuch(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		newer := &filter{Queue: "q"}
		newer.ProtoReflect().SetUnknown([]byte{0xf8, 0x7f, 1})
		for _, operation := range []*apiv1.BulkOperation{
			nil,
			{Action: "DELETE"},
			{Action: "DELETE", All: true, Filter: &filter{Queue: "q"}},
			{Action: "RETRY", All: true, From: "ship"},
			op("REWIND", nil),
			op("DELETE", newer),
			op("DELETE", &filter{Namespace: "default", Time: &apiv1.JobTime{Of: "FINISHED"}, WithInput: true}),
			op("DELETE", &filter{Queue: "q", Namespace: "other"}),
			op("DELETE", &filter{Queue: "q", PageSize: 10}),
			op("DELETE", &filter{Where: map[string]string{"customer": ""}}),
			op("DELETE", &filter{Error: "*\t*"}),
			op("DELETE", &filter{Workflow: strings.Repeat("w", 20_000)}),
		} {
			_, err := s.api.StartBulk(t.Context(), &apiv1.StartBulkRequest{Operation: operation})
			if connect.CodeOf(err) != connect.CodeInvalidArgument {
				t.Errorf("%.200v: %v", operation, err)
			}
		}
	})
}
