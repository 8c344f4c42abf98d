package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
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

// ledgerNode stores the inputs of jobs by unique key, once for each ID.
type ledgerNode struct {
	mu       sync.Mutex
	ids      map[string]bool
	stored   map[string][]int
	requests int
}

// submitFault says how many jobs of a request are stored, and with which code the others are rejected.
// The code OUTCOME_UNKNOWN stands for a lost response.
type submitFault func(request int) (accepted int, code string)

func dialLedger(t *testing.T, fault submitFault) (*sdk.Client, *ledgerNode) {
	l := &ledgerNode{ids: map[string]bool{}, stored: map[string][]int{}}
	submit := func(_ context.Context, jobs []*apiv1.Job) (results []*apiv1.SubmitResult, err error) {
		time.Sleep(time.Millisecond) // so that other callers queue up
		l.mu.Lock()
		defer l.mu.Unlock()
		l.requests++
		accepted, code := fault(l.requests)
		for i, j := range jobs {
			results = append(results, &apiv1.SubmitResult{Id: j.Id})
			if code != "" && i >= accepted {
				results[i].Error = &apiv1.ErrorInfo{Code: code}
			} else if !l.ids[j.Id] {
				l.ids[j.Id] = true
				key := j.GetOptions().GetUnique().GetKey()
				input, _ := strconv.Atoi(string(j.Input.Inline))
				l.stored[key] = append(l.stored[key], input)
			}
		}
		if code == "OUTCOME_UNKNOWN" {
			return nil, refusal(connect.CodeAborted, &apiv1.ErrorInfo{Code: code})
		}
		return results, nil
	}
	n := pipenet.New()
	serve(t, n, "a:1", &scripted{submit: submit})
	return dial(t, n, "a:1"), l
}

func (l *ledgerNode) want(t *testing.T, key string, n int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := l.stored[key]; !slices.Equal(got, ledgerEntries(n)) {
		t.Errorf("key %q has %d jobs (sorted: %t), want the first %d", key, len(got), slices.IsSorted(got), n)
	}
}

func ledgerEntries(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

func TestSubmitBatch_KeepsTheOrderOfEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, node := dialLedger(t, func(request int) (int, string) {
			return 70, []string{"", "OVERLOADED", "", "OUTCOME_UNKNOWN"}[request%4]
		})
		var callers sync.WaitGroup
		for i, n := range []int{2000, 300, 300, 300, 300, 300, 300, 700} {
			callers.Go(func() {
				key := fmt.Sprint(i)
				if _, err := sdk.SubmitBatch(t.Context(), c, tInc, ledgerEntries(n), sdk.KeepLatest(key)); err != nil {
					t.Error(err)
				}
				node.want(t, key, n)
			})
		}
		callers.Wait()
	})
}

func TestSubmitBatch_OnlyATemporaryRejectionStopsAKey(t *testing.T) {
	for code, want := range map[string]int{"OVER_BUDGET": 499, "QUEUE_DRAINING": 499, "INVALID": 599} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := dialLedger(t, func(int) (int, string) { return 499, code })
			jobs, err := sdk.SubmitBatch(t.Context(), c, tInc, ledgerEntries(600), sdk.KeepLatest("k"))
			jobs = slices.DeleteFunc(jobs, func(j *sdk.Job[int]) bool { return j == nil })
			if len(jobs) != want || err == nil || errors.Is(err, sdk.ErrOutcomeUnknown) {
				t.Errorf("%s: %d jobs, want %d: %v", code, len(jobs), want, err)
			}
		})
	}
}

func TestSubmitBatch_AnUnknownOutcomeCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outageEnds := time.Now().Add(2 * time.Second)
		c, node := dialLedger(t, func(request int) (int, string) {
			if request > 1 && time.Now().Before(outageEnds) {
				return 70, "OUTCOME_UNKNOWN"
			}
			return 0, ""
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		jobs, err := sdk.SubmitBatch(ctx, c, tInc, ledgerEntries(1010), sdk.KeepLatest("k"))
		unknown, ok := errors.AsType[*sdk.OutcomeUnknownError](err)
		if !ok || slices.Index(jobs, nil) != 500 || !strings.Contains(err.Error(), unknown.JobIDs[500]) {
			t.Fatalf("the first missing job is %d: %v", slices.Index(jobs, nil), err)
		}
		for i := 500; i < len(jobs); i++ {
			if _, err := tInc.Submit(t.Context(), c, i, sdk.KeepLatest("k"), sdk.JobID(unknown.JobIDs[i])); err != nil {
				t.Fatal(err)
			}
		}
		node.want(t, "k", 1010)
	})
}

func TestSubmit_AnUnknownOutcomeNamesTheJob(t *testing.T) {
	for then, cause := range map[string]error{"NO_LEADER": context.DeadlineExceeded, "FORBIDDEN": sdk.ErrDenied} {
		for advice, opts := range map[string][]sdk.SubmitOption{"sdk.JobID(": nil, "sdk.JobKey": {sdk.JobKey("k")}} {
			synctest.Test(t, func(t *testing.T) {
				c, node := dialLedger(t, func(request int) (int, string) {
					if request == 1 {
						return 1, "OUTCOME_UNKNOWN"
					}
					return 0, then
				})
				_, err := tInc.Submit(t.Context(), c, 0, opts...)
				time.Sleep(time.Second) // for a request that is still at the node
				unknown, ok := errors.AsType[*sdk.OutcomeUnknownError](err)
				if !ok || !errors.Is(err, sdk.ErrOutcomeUnknown) || !errors.Is(err, cause) {
					t.Fatalf("%s: %v", then, err)
				}
				id := unknown.JobIDs[0]
				if !node.ids[id] || !strings.Contains(err.Error(), id) || !strings.Contains(err.Error(), advice) {
					t.Errorf("%s: the node has %v: %v", then, node.ids, err)
				}
			})
		}
	}
}
