package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	errDeclined = sdk.DeclareError("test.declined", errors.New("card declined"))
	errExpired  = sdk.DeclareError("test.expired", errors.New("card expired"))
)

type limitError struct {
	Limit int64
	Note  string
}

func (e *limitError) Error() string { return fmt.Sprint("over the limit of ", e.Limit) }

func init() { sdk.DeclareErrorType[*limitError]("test.limit") }

// pay fails in the way that its input names.
var pay = sdk.NewTask("pay", func(_ context.Context, how string) (string, error) {
	if err := map[string]error{
		"declined": errDeclined, "limit": &limitError{Limit: 1<<53 + 1}, "other": errors.New("card declined"),
		"long": &limitError{Limit: 1, Note: strings.Repeat("x", 5<<10)},
	}[how]; err != nil {
		return "", fmt.Errorf("pay: %w", errors.Join(errors.New("first"), err))
	}
	return how, nil
}, sdk.NoRetry())

// classify says what errors.Is and errors.As find in err.
func classify(err error) string {
	var limit *limitError
	switch {
	case err == nil:
		return "paid"
	case errors.Is(err, errExpired):
		return "expired"
	case errors.Is(err, errDeclined):
		return "declined"
	case errors.As(err, &limit):
		return fmt.Sprint("limit ", limit.Limit)
	}
	return "other"
}

type stringFlow = func(sdk.Ref[string]) sdk.Ref[string]

func TestDeclareError_SurvivesTheCluster(t *testing.T) {
	captureWarnings(t)
	paying := sdk.NewWorkflow("paying", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, pay) })
	child := sdk.NewWorkflow("child", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.ThenJob(in, paying) })
	list := sdk.NewTask("list", func(_ context.Context, s string) ([]string, error) { return []string{"paid", s}, nil })
	paid := sdk.NewTask("paid", func(context.Context, []string) (string, error) { return "paid", nil })
	catch := sdk.NewTask("catch", func(_ context.Context, s sdk.Settled[string]) (string, error) {
		_, err := s.Get()
		return classify(err), nil
	})
	rethrow := sdk.NewTask("rethrow", func(_ context.Context, s sdk.Settled[string]) (string, error) { return s.Get() }, sdk.NoRetry())
	flows := map[string]stringFlow{
		"task":       func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, pay) },
		"grandchild": func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.ThenJob(in, child) },
		"item": func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(sdk.Each(sdk.Then(in, list), pay, sdk.RunAll()), paid)
		},
		"item-job": func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(sdk.EachJob(sdk.Then(in, list), child), paid)
		},
		"caught":     func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(sdk.ThenSettled(in, pay), catch) },
		"caught-job": func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(sdk.ThenJobSettled(in, child), catch) },
		"rethrown":   func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(sdk.ThenSettled(in, pay), rethrow) },
	}
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, pay, list, paid, catch, rethrow)
		for name, build := range flows {
			for in, want := range map[string]string{"paid": "paid", "declined": "declined", "limit": "limit 9007199254740993", "long": "limit 0", "other": "other"} {
				job, err := sdk.NewWorkflow(name, build).Submit(t.Context(), c.Client(), in)
				check(t, err)
				got, err := job.Await(t.Context())
				if errors.Is(err, sdk.ErrJobFailed) {
					got = classify(err)
				}
				if got != want {
					t.Errorf("%s, %s: got %q (%v), want %q", name, in, got, err, want)
				}
			}
		}
	})
}

func TestFailed_BranchesOnASettledStep(t *testing.T) {
	type result = sdk.Settled[string]
	byCode := sdk.NewWorkflow("by-code", func(s sdk.Ref[result]) sdk.Ref[string] {
		return sdk.Switch(sdk.Pick(s, func(s *result) *string { return &s.Error.Type }), s, says[result]("other"), sdk.On("test.declined", says[result]("declined")))
	})
	w := sdk.NewWorkflow("w", func(in sdk.Ref[string]) sdk.Ref[string] {
		s := sdk.ThenSettled(in, pay)
		return sdk.If(sdk.Failed(s), s, byCode, says[result]("paid"))
	})
	codec, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 16)})
	check(t, err)
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
		c.StartWorker(sdk.WorkerConfig{}, w)
		for _, in := range []string{"paid", "declined", "other"} {
			job, err := w.Submit(t.Context(), c.Client(), in)
			check(t, err)
			got, err := job.Await(t.Context())
			wantEqual(t, fmt.Sprint(got, err), in+"<nil>")
		}
	})
}

func TestJobOutcome_TellsAFinallyStep(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		outcomes := make(chan error, 1)
		last := sdk.NewTask("last", func(ctx context.Context, _ string) (bool, error) {
			outcomes <- sdk.JobOutcome(ctx)
			return true, nil
		})
		first := identity[string]("first")
		c.StartWorker(sdk.WorkerConfig{}, first, pay, last)
		outcome := func() error {
			select {
			case err := <-outcomes:
				return err
			case <-time.After(time.Hour):
				return errors.New("the finally step did not run")
			}
		}
		submit := func(name, in string) *sdk.Job[string] {
			job, err := sdk.NewWorkflow(name, func(in sdk.Ref[string]) sdk.Ref[string] {
				sdk.Finally(in, last)
				return sdk.Then(sdk.Then(in, first), pay, sdk.Delay(time.Minute))
			}).Submit(t.Context(), c.Client(), in)
			check(t, err)
			return job
		}
		for in, want := range map[string]string{"paid": "paid", "declined": "declined", "limit": "limit 9007199254740993"} {
			for _, name := range []string{"w", "named-like.undo"} {
				submit(name, in)
				wantEqual(t, classify(outcome()), want)
			}
		}
		job := submit("w", "paid")
		time.Sleep(time.Second)
		check(t, job.Cancel(t.Context(), "changed my mind"))
		err := outcome()
		wantEqual(t, errors.Is(err, sdk.ErrJobCanceled), true)
		wantText(t, err, job.ID(), "changed my mind")
	})
}
