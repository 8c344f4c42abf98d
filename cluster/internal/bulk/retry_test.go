package bulk_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
)

// slowRefund is charge with a compensation that does not finish, and noRefund with one that fails.
var (
	slowRefund = strings.Replace(charge, "refund", "stall", 1)
	noRefund   = strings.Replace(charge, "refund", "die", 1)
)

func (s *site) submitUnique(graph string, u *apiv1.Unique) string {
	job := &apiv1.Job{
		Graph: []byte(graph), Input: &apiv1.Value{Inline: []byte(`1`)}, Options: &apiv1.JobOptions{Unique: u},
	}
	request := connect.NewRequest(&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
	result := must(s.api.SubmitJobs(s.t.Context(), request)).Msg.Results[0]
	if result.Error != nil {
		s.t.Fatal(result.Error)
	}
	time.Sleep(3 * time.Second)
	return result.GetId()
}

// retryCounts is what a dry run announces.
type retryCounts struct {
	counted, rejected uint64
	doubtful          bool // a counted job may be rejected
}

func retryCountsOf(p *glance.Preview) retryCounts {
	doubtful := strings.Contains(p.Warning, "may be rejected")
	return retryCounts{counted: p.Jobs, doubtful: doubtful, rejected: p.Rejected}
}

func TestPreview_AgreesWithTheRetry(t *testing.T) {
	die := call("die", "")
	failing := chain("job", die)
	failsLate := chain("job", call("work", `"delay_ms":1000`), die)
	key := &apiv1.Unique{Key: "k"}
	latest := &apiv1.Unique{Key: "k", Mode: "keep-latest"}
	for name, tc := range map[string]struct {
		graphs []string
		key    *apiv1.Unique
		want   retryCounts
		done   uint64
		reason string
	}{
		"running compensation": {
			graphs: []string{chain("job", slowRefund, die)},
			want:   retryCounts{counted: 1, doubtful: true}, reason: "is being compensated",
		},
		"running compensation of the parent": {
			graphs: []string{chain("top", slowRefund, children(1, failing, ""))},
			want:   retryCounts{counted: 1, doubtful: true}, reason: "compensation has not finished",
		},
		"stuck compensation of the parent": {
			graphs: []string{chain("top", noRefund, children(1, failing, ""))},
			want:   retryCounts{rejected: 1}, reason: "compensation has not finished",
		},
		"held key": {
			graphs: []string{failing, chain("job", call("stall", ""))}, key: key,
			want: retryCounts{counted: 1, doubtful: true}, reason: "holds the unique key",
		},
		"shared key": {
			graphs: []string{failsLate, failsLate}, key: key,
			want: retryCounts{counted: 2, doubtful: true}, done: 1, reason: "same unique key",
		},
		"shared key with a queue": {
			graphs: []string{failsLate, failsLate}, key: &apiv1.Unique{Key: "k", OnConflict: "wait"},
			want: retryCounts{counted: 2}, done: 2,
		},
		"shared keep-latest key": {
			graphs: []string{failsLate, failsLate}, key: latest, want: retryCounts{counted: 2}, done: 2,
		},
		"keep-latest key of a newer job": {
			graphs: []string{failing, chain("job", call("stall", ""))}, key: latest,
			want: retryCounts{counted: 1, doubtful: true}, reason: "holds the unique key",
		},
		"key of one family": {
			graphs: []string{chain("top", children(2, failsLate, `"tolerate":1`))}, key: key,
			want: retryCounts{counted: 1, rejected: 1}, done: 1,
		},
		"tolerated child": {
			graphs: []string{chain("top", children(1, failing, `"tolerate":1`), die)},
			want:   retryCounts{rejected: 1}, reason: "has tolerated its failure",
		},
		"child after compensated steps": {
			graphs: []string{chain("top", charge, children(1, failing, ""))},
			want:   retryCounts{rejected: 1}, reason: "has compensated the steps before it",
		},
		"child of a saga that was rolled back": {
			graphs: []string{chain("top", children(2, chain("job", charge, die), ""))},
			want:   retryCounts{rejected: 1}, reason: "rolled back",
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(t *testing.T, s *site) {
				s.startLedger()
				for _, graph := range tc.graphs {
					s.submitUnique(graph, tc.key)
				}
				retry := op("RETRY", &filter{Workflow: "job"})
				p := must(glance.PreviewOperation(s.previewCall, "", retry))
				status := s.await(s.start(&apiv1.StartBulkRequest{Operation: retry}))
				if status.Done != tc.done || status.Done+status.Rejected != tc.want.counted+tc.want.rejected {
					t.Errorf("the operation has retried %d jobs and rejected %d", status.Done, status.Rejected)
				}
				if got := retryCountsOf(p); got != tc.want || !strings.Contains(p.Warning+p.Rejection, tc.reason) {
					t.Errorf("the dry run has %+v, want %+v and %q: %s%s",
						got, tc.want, tc.reason, p.Warning, p.Rejection)
				}
			})
		})
	}
}

func TestPreview_KnowsWhichChildrenASelectedParentResumes(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		s.startLedger()
		die := call("die", "")
		tolerated := children(1, chain("tolerated", die), `"tolerate":1`)
		s.submitUnique(chain("top", tolerated, children(2, chain("saga", charge, die), "")), nil)
		s.wantPreview(op("RETRY", nil), counts{"top": 1, "REACHED saga": 2})

		rows := slices.Collect(maps.Keys(s.list(&filter{State: "FAILURE"})))
		p := must(glance.PreviewJobs(s.previewCall, "", "RETRY", rows...))
		if got := retryCountsOf(p); got != (retryCounts{counted: 1, rejected: 1}) {
			t.Errorf("the dry run of the selected rows has %+v: %s", got, p.Rejection)
		}
	})
}

// A client of 0.8 shows the warning of the last page that has one.
func TestPreview_ADoubtDoesNotHideARepeatedEffect(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		s.startLedger()
		die := call("die", "")
		key := &apiv1.Unique{Key: "k"}
		s.submitUnique(chain("job", charge, call("work", ""), die), key)
		retry := op("RETRY", nil)
		first := must(s.previewCall(&apiv1.PreviewBulkRequest{Operation: retry}))
		s.submitUnique(chain("job", die), key)

		whole := must(s.previewCall(&apiv1.PreviewBulkRequest{Operation: retry}))
		if whole.Warned != 2 || !strings.Contains(whole.LastWarning, "this retry repeats") {
			t.Errorf("the page is %v", whole)
		}
		second := must(s.previewCall(&apiv1.PreviewBulkRequest{
			Operation: retry, PageToken: first.Workflows[0].Example, Counted: first.Effects.Counted,
		}))
		if second.Warned != 1 || second.LastWarning != "" {
			t.Errorf("the second page is %v", second)
		}
	})
}

// The retry drops the failed step that has handled the call's failure.
func TestPreview_CountsAToleratedCallThatAFunctionResumes(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		var runs atomic.Int32
		declined := sdk.Permanent(errors.New("declined"))
		pay := sdk.NewTask("pay", func(context.Context, int) (int, error) {
			runs.Add(1)
			return 0, declined
		})
		order := durable.New("order", func(ctx context.Context, n int) (int, error) {
			_, _ = durable.Call(ctx, pay, n)
			return durable.Step(ctx, "mail", func(context.Context) (int, error) { return 0, declined })
		})
		s.StartWorker(sdk.WorkerConfig{}, pay, order)
		must(order.Submit(t.Context(), s.NewClient("shop"), 1))
		time.Sleep(3 * time.Second)

		s.wantPreview(op("RETRY", nil), counts{"order": 1, "REACHED pay": 1})
		rows := slices.Collect(maps.Keys(s.list(&filter{State: "FAILURE"})))
		if p := must(glance.PreviewJobs(s.previewCall, "", "RETRY", rows...)); p.Rejected != 0 {
			t.Errorf("the dry run of the selected rows rejects one: %s", p.Rejection)
		}
		s.apply(op("RETRY", nil), 1, 0)
		if runs.Load() != 2 {
			t.Errorf("the call has run %d times, want 2", runs.Load())
		}
	})
}
