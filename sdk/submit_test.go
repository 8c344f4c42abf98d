package sdk_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

func TestSubmit_FollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		redirect := func(to string) *scripted {
			return &scripted{leader: "old:1", submit: func(context.Context, []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				// The client tests a new address in the background. If tries took no time, the
				// scheduler would decide how many of them overtake that test.
				time.Sleep(time.Millisecond)
				return nil, notLeader(to)
			}}
		}
		serve(t, n, "follower:1", redirect("old:1"))
		serve(t, n, "old:1", redirect("new:1"))
		serve(t, n, "new:1", &scripted{leader: "new:1", submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			return accept(jobs), nil
		}})
		start := time.Now()
		if _, err := tInc.Submit(t.Context(), dial(t, n, "follower:1"), 1); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(start); d > 100*time.Millisecond {
			t.Errorf("following the leader took %v", d)
		}
	})
}

func TestSubmit_OutcomeUnknownIsRetriedWithTheSameID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var ids []string
		serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			ids = append(ids, jobs[0].Id)
			switch len(ids) {
			case 1:
				return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: "OUTCOME_UNKNOWN"})
			case 2:
				return nil, connect.NewError(connect.CodeUnavailable, errors.New("reset"))
			case 3:
				return []*apiv1.SubmitResult{{Error: &apiv1.ErrorInfo{Code: "OVERLOADED", RetryAfterMs: 50}}}, nil
			}
			return []*apiv1.SubmitResult{{Id: jobs[0].Id, Existing: true}}, nil
		}})
		job, err := tInc.Submit(t.Context(), dial(t, n, "a:1"), 1)
		if err != nil {
			t.Fatal(err)
		}
		if len(ids) != 4 || slices.ContainsFunc(ids, func(id string) bool { return id != job.ID() }) || !job.Existing() {
			t.Errorf("job %s (existing %v) was submitted as %v", job.ID(), job.Existing(), ids)
		}
	})
}

func TestSubmit_ConcurrentCallsShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, gate, messages := gatedNode(t)
		var wg sync.WaitGroup
		submit := func() {
			if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
				t.Error(err)
			}
		}
		// Without responses, a request leaves when as many jobs are queued as are in flight, up to
		// four requests.
		for range 8 {
			wg.Go(submit)
			synctest.Wait()
		}
		if sizes, want := messages(), []int{1, 1, 2, 4}; !slices.Equal(sizes, want) {
			t.Errorf("messages of %v jobs before the first answer, want %v", sizes, want)
		}
		for range 2500 {
			wg.Go(submit)
		}
		synctest.Wait()
		close(gate)
		wg.Wait()
		sizes := messages()
		slices.Sort(sizes)
		if want := append([]int{1, 1, 2, 4}, slices.Repeat([]int{500}, 5)...); !slices.Equal(sizes, want) {
			t.Errorf("messages of %v jobs, want %v", sizes, want)
		}
	})
}

// TestSubmit_WhoLeavesBeforeItsMessageIsNotSubmitted: the caller is told that nothing was done.
func TestSubmit_WhoLeavesBeforeItsMessageIsNotSubmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, gate, messages := gatedNode(t)
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := sdk.SubmitBatch(t.Context(), c, tInc, []int{1, 2, 3}); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		if _, err := tInc.Submit(within(t, time.Second), c, 4); !errors.Is(err, sdk.ErrNoLeader) || errors.Is(err, sdk.ErrOutcomeUnknown) {
			t.Errorf("error %v", err)
		}
		close(gate)
		wg.Wait()
		synctest.Wait()
		if sizes := messages(); !slices.Equal(sizes, []int{3}) {
			t.Errorf("messages of %v jobs, want one of 3", sizes)
		}
	})
}

// A job that is waiting for a retry does not count as in flight.
func TestSubmit_WhatIsPutOffHoldsNobodyBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			results := accept(jobs)
			for i, j := range jobs {
				if string(j.Input.Inline) == "666" {
					results[i] = &apiv1.SubmitResult{Error: &apiv1.ErrorInfo{Code: "OVERLOADED", RetryAfterMs: 1000}}
				}
			}
			return results, nil
		}})
		c := dial(t, n, "a:1")
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := sdk.SubmitBatch(within(t, 10*time.Second), c, tInc, []int{1, 2, 666}); !errors.Is(err, sdk.ErrOverloaded) {
				t.Errorf("error %v", err)
			}
		})
		synctest.Wait()
		began := time.Now()
		if _, err := tInc.Submit(t.Context(), c, 4); err != nil || time.Since(began) > 0 {
			t.Errorf("submitted after %v: %v", time.Since(began), err)
		}
		wg.Wait()
	})
}

// The first request is sent while later inputs are being encoded. An input that cannot be encoded
// does not affect the others.
func TestSubmitBatch_GoesInSeveralMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, gate, messages := gatedNode(t)
		close(gate)
		inputs := make([]float64, 1100)
		inputs[333] = math.NaN()
		jobs, err := sdk.SubmitBatch(t.Context(), c, sdk.Declare[float64, int]("f"), inputs)
		if !errors.Is(err, sdk.ErrInvalid) || !strings.Contains(err.Error(), "job 333: ") || strings.Count(err.Error(), "job ") != 1 {
			t.Errorf("error %v", err)
		}
		for i, job := range jobs {
			if (job == nil) != (i == 333) {
				t.Errorf("job %d: %v", i, job)
			}
		}
		sizes := messages()
		slices.Sort(sizes)
		if want := []int{99, 500, 500}; !slices.Equal(sizes, want) {
			t.Errorf("messages of %v jobs, want %v", sizes, want)
		}
	})
}

// The default timeout does not include the time that encoding takes.
func TestSubmitBatch_HasTheDefaultTimeoutForItsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, gate, _ := gatedNode(t)
		close(gate)
		if _, err := sdk.SubmitBatch(t.Context(), c, sdk.Declare[slow, int]("slow"), make([]slow, 300)); err != nil {
			t.Errorf("after a minute of encoding: %v", err)
		}
	})
}

func TestSubmitBatch_LastsWhileItsJobsAreTaken(t *testing.T) {
	for _, answering := range []time.Duration{time.Hour, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n, began := pipenet.New(), time.Now()
			serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				if time.Since(began) >= answering {
					return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: "OVERLOADED", RetryAfterMs: 2000})
				}
				time.Sleep(4 * time.Second)
				return accept(jobs), nil
			}})
			_, err := sdk.SubmitBatch(t.Context(), dial(t, n, "a:1"), tInc, make([]int, 18_000))
			if took := time.Since(began); (err == nil) != (answering == time.Hour) || took < 35*time.Second || took > time.Minute {
				t.Errorf("answered for %v: after %v: %.200v", answering, took, err)
			}
		})
	}
}

func TestSubmitBatch_AnswersEachJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			results := accept(jobs)
			results[1] = &apiv1.SubmitResult{Error: &apiv1.ErrorInfo{Code: "CONFLICT", Message: "taken"}}
			return results, nil
		}})
		jobs, err := sdk.SubmitBatch(t.Context(), dial(t, n, "a:1"), tInc, []int{1, 2, 3})
		if !errors.Is(err, sdk.ErrConflict) || !strings.Contains(err.Error(), "job 1: taken") {
			t.Errorf("error %v", err)
		}
		if len(jobs) != 3 || jobs[0] == nil || jobs[1] != nil || jobs[2] == nil {
			t.Errorf("jobs %v", jobs)
		}
	})
}

func TestSubmit_ErrorsKeepTheirMeaning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		code := ""
		serve(t, n, "a:1", &scripted{submit: func(context.Context, []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			return nil, refusal(connect.CodeInvalidArgument, &apiv1.ErrorInfo{Code: code, Message: "say " + code})
		}})
		c := dial(t, n, "a:1")
		for want, err := range map[string]error{
			"NOT_FOUND": sdk.ErrNotFound, "INVALID": sdk.ErrInvalid, "CONFLICT": sdk.ErrConflict,
			"TOO_LARGE": sdk.ErrTooLarge, "TYPE_MISMATCH": sdk.ErrTypeMismatch, "NOT_ENDED": sdk.ErrNotEnded,
			"EXISTS": sdk.ErrExists, "QUEUE_DRAINING": sdk.ErrQueueDraining, "OVER_BUDGET": sdk.ErrOverBudget,
		} {
			code = want
			_, got := tInc.Submit(t.Context(), c, 1)
			var api *sdk.APIError
			if !errors.Is(got, err) || !errors.As(got, &api) || api.Code != want || got.Error() != "sdk: submit: say "+want {
				t.Errorf("%s: error %v", want, got)
			}
		}
	})
}

// An unencodable job must not fail the other jobs in its request.
func TestSubmit_InvalidUTF8FailsOnlyItsOwnSubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			time.Sleep(time.Second) // the others wait together for the next message
			return accept(jobs), nil
		}})
		c := dial(t, n, "a:1")
		var all sync.WaitGroup
		for i := range 20 {
			all.Go(func() {
				if _, err := tInc.Submit(t.Context(), c, i, sdk.JobKey("key")); err != nil {
					t.Errorf("a right job: error %v", err)
				}
			})
			for _, wrong := range []sdk.SubmitOption{sdk.JobKey("\xff"), sdk.Partition("\xff"), sdk.Header("k", "\xff"), sdk.Throttle("\xff", time.Second)} {
				all.Go(func() {
					if _, err := tInc.Submit(t.Context(), c, i, wrong); !errors.Is(err, sdk.ErrInvalid) {
						t.Errorf("a wrong one: error %v", err)
					}
				})
			}
		}
		all.Wait()
	})
}

func TestSubmit_LargeInputIsUploaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var value *apiv1.Value
		node := &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			value = jobs[0].Input
			return accept(jobs), nil
		}}
		serve(t, n, "a:1", node)
		c := dial(t, n, "a:1")
		echo := sdk.Declare[string, string]("echo")
		text := strings.Repeat("x", 600<<10)
		if _, err := echo.Submit(t.Context(), c, text); err != nil {
			t.Fatal(err)
		}
		stored := node.blobs[string(value.GetBlob().GetId())]
		if want := `"` + text + `"`; string(stored) != want || value.Blob.Size != uint64(len(want)) || value.Inline != nil {
			t.Errorf("stored %d bytes as %v", len(stored), value.Blob)
		}
		_, err := echo.Submit(t.Context(), c, strings.Repeat("x", 64<<20))
		if !errors.Is(err, sdk.ErrTooLarge) {
			t.Errorf("64 MiB and two quotes: %v", err)
		}
	})
}

// The caller is told that nothing was stored, and the request is retried for the others.
func TestSubmit_WhoLeavesBetweenTwoTriesIsNotSubmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		began := time.Now()
		var made []string
		serve(t, n, "a:1", &scripted{leader: "a:1", submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			switch {
			case jobs[0].Key == "": // these two are in flight, so that the next two share a request
				time.Sleep(time.Second)
				return accept(jobs), nil
			case time.Since(began) < 10*time.Second:
				return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: "NO_LEADER", RetryAfterMs: 3000})
			}
			for _, j := range jobs {
				made = append(made, j.Key)
			}
			return accept(jobs), nil
		}})
		c := dial(t, n, "a:1")
		var all sync.WaitGroup
		submit := func(limit time.Duration, want error, opts ...sdk.SubmitOption) {
			all.Go(func() {
				_, err := tInc.Submit(within(t, limit), c, 1, opts...)
				if !errors.Is(err, want) || errors.Is(err, sdk.ErrOutcomeUnknown) {
					t.Errorf("error %v, want %v", err, want)
				}
			})
			synctest.Wait()
		}
		submit(time.Minute, nil)
		submit(time.Minute, nil)
		submit(5*time.Second, sdk.ErrNoLeader, sdk.JobKey("hasty"))
		submit(time.Minute, nil, sdk.JobKey("patient"))
		all.Wait()
		synctest.Wait()
		if want := []string{"patient"}; !slices.Equal(made, want) {
			t.Errorf("made: %v, want %v", made, want)
		}
	})
}
