package durable_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
)

// ask calls a method of the API.
func ask[Q, R any](w *world, method func(apiv1connect.FanfoldClient, context.Context, *Q) (*R, error), q *Q) (r *R) {
	w.Helper()
	w.must(w.Client().Call(w.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := method(api, ctx, q)
		if err == nil {
			r = res
		}
		return err
	}))
	return r
}

func (w *world) setQuota(jobs uint64) {
	ask(w, apiv1connect.FanfoldClient.SetNamespace, &apiv1.SetNamespaceRequest{Name: "default", Quota: &apiv1.Quota{Jobs: &jobs}})
}

func (w *world) unfinished() uint64 {
	return ask(w, apiv1connect.FanfoldClient.GetNamespace, &apiv1.GetNamespaceRequest{Name: "default"}).Namespace.UnfinishedJobs
}

// Two clusters run a job at different times, after different work. One also needs an operator's retry.
func TestKeys_DependOnlyOnTheTopLevelJobAndThePath(t *testing.T) {
	var ledgers [2][]string
	for i := range ledgers {
		inWorld(t, func(w *world) {
			var broken atomic.Bool
			broken.Store(i == 1)
			pay, refund := w.task("pay"), w.task("refund")
			one := sdk.NewWorkflow("one", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, pay) })
			many := sdk.NewWorkflow("many", func(in sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.EachJob(in, one) })
			f := durable.Define("f", func(ctx context.Context, run int) (int, error) {
				if broken.Swap(false) {
					return 0, sdk.Permanent(errDeclined)
				}
				_, _ = durable.Call(ctx, many, []string{"a", "b"})
				if run == 0 {
					return 0, durable.Continue(ctx, 1)
				}
				compensate(ctx, "hold", refund, "c")
				_, _ = durable.Step(ctx, "hold", func(context.Context) (int, error) { return 0, nil })
				_, _ = durable.Call(ctx, pay, "c")
				return 0, sdk.Permanent(errDeclined)
			})
			w.serve(f, many, refund)
			for range i {
				wantResult(w, submit(w, nap, 1), 1)
			}
			job := submit(w, f, 0, sdk.JobID("00VHNCZB00AAAAAAAAAAAAAAAA"))
			for range 1 + i {
				wantFailure(w, job)
				time.Sleep(5 * time.Second)
				w.must(w.Client().Retry(w.ctx, job.ID(), anyway))
			}
			wantFailure(w, job)
			time.Sleep(5 * time.Second)
			if n := w.distinctKeys(); n != 8 {
				t.Errorf("%d keys for the effects %v", n, w.effects)
			}
			for n, key := range w.keys {
				ledgers[i] = append(ledgers[i], w.effects[n]+" "+key)
			}
			slices.Sort(ledgers[i])
		})
	}
	if diff := cmp.Diff(ledgers[0], ledgers[1]); diff != "" {
		t.Error(diff)
	}
}

func TestQuota_CallsWait(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, n int) ([]int, error) {
			var calls []*durable.Future[int]
			for range n {
				calls = append(calls, durable.Start(ctx, nap, 1))
			}
			return durable.All(ctx, calls...)
		})
		w.serve(f)
		w.setQuota(4)
		job := submit(w, f, 20)
		for _, quota := range []uint64{4, 4, 4, 9} {
			w.setQuota(quota)
			time.Sleep(25 * time.Second)
			if n := w.unfinished(); n != quota {
				t.Errorf("%d jobs are unfinished at a quota of %d", n, quota)
			}
		}
		wantResult(w, job, slices.Repeat([]int{1}, 20))
	})
}

func TestQuota_ACallDoesNotDeadlockWithItsParent(t *testing.T) {
	inWorld(t, func(w *world) {
		forever := durable.Define("forever", func(ctx context.Context, _ int) (int, error) { return durable.Receive(ctx, proceed, 0) })
		f := durable.Define("f", func(ctx context.Context, n int) (int, error) {
			first, second := durable.Start(ctx, forever, 0), durable.Start(ctx, forever, 0)
			n, err := durable.Call(ctx, double, n)
			second.Cancel(ctx)
			first.Cancel(ctx)
			return n, err
		})
		w.StartWorker(sdk.WorkerConfig{Slots: 1}, f, forever, double)
		w.setQuota(1)
		wantResult(w, submit(w, f, 2), 4)
	})
}

func TestCompensate_HoldsBeforeAnEffectThatCouldNotBeUndone(t *testing.T) {
	if !testrun.Nightly() {
		t.Skip("needs FANFOLD_TEST_NIGHTLY=1")
	}
	inWorld(t, func(w *world) {
		undo := sdk.NewTask("undo", func(context.Context, string) (int, error) { return 0, nil })
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			for _, name := range []string{"a", "b"} {
				compensate(ctx, name, undo, strings.Repeat("x", 32<<20))
				w.step(ctx, name)
			}
			return 0, nil
		})
		w.serve(f, undo)
		submit(w, f, 0)
		time.Sleep(20 * time.Second)
		w.wantEffects("a")
		if got := w.problems(); len(got) != 1 || !strings.HasPrefix(got[0], "HELD") {
			t.Errorf("the problems are %q", got)
		}
	})
}

var fingerprint = regexp.MustCompile(`\b[0-9a-f]{16}$`)

// problems returns the codes and commands of the problems that have not ended.
func (w *world) problems() (all []string) {
	for _, p := range ask(w, apiv1connect.FanfoldClient.ListProblems, &apiv1.ListProblemsRequest{}).Problems {
		if p.EndedMs == 0 {
			all = append(all, p.Code+": "+fingerprint.ReplaceAllString(p.Command, "GROUP"))
		}
	}
	return slices.Sorted(slices.Values(all))
}

// The retry policies are the defaults. Under OverlapSkip, the schedule would recover by itself.
func TestProblems_LastAsLongAsTheirCauses(t *testing.T) {
	inWorld(t, func(w *world) {
		repaired := make(chan struct{})
		unlessRepaired := func(err error) (int, error) {
			select {
			case <-repaired:
				return 0, nil
			default:
				return 0, err
			}
		}
		digest := sdk.NewTask("digest", func(context.Context, int) (int, error) { return unlessRepaired(errors.New("no mail server")) })
		refund := sdk.NewTask("refund", func(context.Context, int) (int, error) { return unlessRepaired(sdk.Permanent(errDeclined)) })
		hang := sdk.NewTask("hang", func(context.Context, int) (int, error) { <-repaired; return 0, nil })
		crm := durable.Define("crm", func(ctx context.Context, _ int) (int, error) {
			return durable.Step(ctx, "sync", func(context.Context) (int, error) { return unlessRepaired(errors.New("503")) })
		})
		saga := durable.Define("saga", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "charge", refund, 0)
			w.step(ctx, "charge")
			return 0, sdk.Permanent(errDeclined)
		})
		w.serve(digest, refund, hang, crm, saga)
		everyMinute := sdk.Schedule{Name: "digest", Every: time.Minute, Overlap: sdk.OverlapQueueOne}
		w.must(digest.Schedule(w.ctx, w.Client(), 0, everyMinute))
		key := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait})
		holder, syncing := submit(w, hang, 1, key), submit(w, crm, 0)
		submit(w, hang, 2, key)
		submit(w, saga, 0)
		time.Sleep(2 * time.Minute)
		schedule, err := w.Client().GetSchedule(w.ctx, "digest")
		w.must(err)
		want := []string{
			"DEAD_JOBS: fanfold bulk retry --workflow saga",
			"FAILING: fanfold bulk retry-now --task crm --state RETRY --fingerprint GROUP",
			"FAILING: fanfold bulk retry-now --task digest --state RETRY --fingerprint GROUP",
			"KEY_HELD: fanfold explain " + holder.ID(), "NOT_COMPENSATED: fanfold bulk retry --workflow saga.undo",
			"SCHEDULE_BLOCKED: fanfold explain " + schedule.Holding.Job,
		}
		for n := range 12 {
			time.Sleep(11 * time.Minute)
			if diff := cmp.Diff(want, w.problems()); diff != "" {
				t.Errorf("after %d minutes: %s", 13+11*n, diff)
				break
			}
		}
		close(repaired)
		for _, id := range []string{syncing.ID(), schedule.Holding.Job} {
			w.must(w.Client().Cancel(w.ctx, id, ""))
		}
		_, err = w.Client().Bulk(w.ctx, sdk.BulkConfig{Action: "RETRY", Filter: sdk.JobFilter{Workflow: "saga.undo"}})
		w.must(err)
		time.Sleep(11 * time.Minute)
		if got := w.problems(); !cmp.Equal(got, want[:1]) { // the compensated job is still dead
			t.Errorf("after the repair: %q", got)
		}
	})
}
