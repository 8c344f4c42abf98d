package sdk_test

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type billedLine struct {
	Item  string
	cents int
}

func TestLossyValue_IsNotSubmitted(t *testing.T) {
	client := sdktest.NewClient(t)
	_, err := identity[[]billedLine]("bill").Submit(t.Context(), client, []billedLine{{"a", 0}, {"b", 500}})
	wantText(t, err, "sdk_test.billedLine.cents", `json:"-"`)
	_, err = identity[any]("any").Submit(t.Context(), client, map[string]any{"why": errors.New("declined")})
	wantText(t, err, "errors.errorString.s")
}

func TestLossyValue_FailsTheTaskThatReturnsIt(t *testing.T) {
	price := sdk.NewTask("price", func(_ context.Context, cents int) (billedLine, error) {
		return billedLine{"a", cents}, nil
	})
	_, err := sdktest.Try(t, price, 500)
	wantText(t, err, "sdk_test.billedLine.cents")
	wantEqual(t, sdktest.Run(t, price, 0), billedLine{Item: "a"})
}

func TestLossyType_IsNotRegistered(t *testing.T) {
	type money struct{ cents int64 }
	type payout struct{ Amount money }
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		w := sdk.NewWorker(c.Client(), sdk.WorkerConfig{})
		w.Register(sdk.NewTask("pay", func(_ context.Context, p payout) (int64, error) { return p.Amount.cents, nil }))
		wantText(t, w.Run(within(t, time.Second)), "task pay", "payout.Amount is encoded as {}")
	})
}

func TestPrivateCaches_AreNoLoss(t *testing.T) {
	type lazy struct {
		Text   string
		once   sync.Once
		parsed int
	}
	type order struct {
		Name    string
		Link    url.URL // its credentials would be lost, but it has none
		Lazy    *lazy
		Message *apiv1.JobOptions
		Empty   *apiv1.ListTokensRequest
		cache   string `json:"-"`
		mu      sync.Mutex
	}
	in := &order{Name: "a", Lazy: new(lazy), Message: new(apiv1.JobOptions), cache: "x"}
	in.Lazy.once.Do(func() { in.Lazy.parsed = 1 })
	in.Message.ProtoReflect() // fills its state
	in.mu.Lock()
	wantEqual(t, sdktest.Run(t, identity[*order]("fine"), in).Name, "a")
}

func TestRenamedField_WaitsForAWorkerThatFits(t *testing.T) {
	type before struct{ Cents int }
	type after struct{ Amount int }
	old := sdk.NewTask("bill", func(_ context.Context, in before) (int, error) { return in.Cents, nil }, sdk.NoRetry())
	renamed := sdk.NewTask("bill", func(_ context.Context, in after) (int, error) { return in.Amount, nil })
	price := sdk.NewTask("price", func(_ context.Context, n int) (before, error) { return before{n}, nil })
	newPrice := sdk.NewTask("price", func(_ context.Context, n int) (after, error) { return after{n}, nil })
	order := sdk.NewWorkflow("order", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, price), old) })
	waits := func(t *testing.T, c *sdktest.Cluster, job *sdk.Job[int], fitting sdk.Registrable) {
		time.Sleep(time.Minute)
		why, err := c.Client().Explain(t.Context(), job.ID())
		check(t, err)
		wantText(t, why.String(), "without using an attempt", "Cents", "Amount")
		c.StartWorker(sdk.WorkerConfig{}, fitting)
		got, err := job.Await(within(t, time.Hour))
		check(t, err)
		wantEqual(t, got, 500)
	}
	t.Run("input", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			c.StartWorker(sdk.WorkerConfig{}, renamed)
			job, err := old.Submit(t.Context(), c.Client(), before{500})
			check(t, err)
			waits(t, c, job, old)
		})
	})
	t.Run("result of a newer worker", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			c.StartWorker(sdk.WorkerConfig{}, newPrice, old)
			job, err := order.Submit(t.Context(), c.Client(), 500)
			check(t, err)
			waits(t, c, job, renamed)
		})
	})
}

func TestRenamedField_IsNotSuspectedOfOtherChanges(t *testing.T) {
	type before struct{ ID, Cents int }
	type added struct{ ID, Cents, Tax int }
	type removed struct{ ID int }
	type optional struct {
		ID  int
		Tax int `json:",omitempty"`
	}
	declared, in := sdk.Declare[before, int]("bill"), before{1, 500}
	for _, deployed := range []sdk.Registrable{
		sdk.NewTask("bill", func(_ context.Context, in added) (int, error) { return in.ID, nil }),
		sdk.NewTask("bill", func(_ context.Context, in removed) (int, error) { return in.ID, nil }),
		sdk.NewTask("bill", func(_ context.Context, in optional) (int, error) { return in.ID, nil }),
	} {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			c.StartWorker(sdk.WorkerConfig{}, deployed)
			job, err := declared.Submit(t.Context(), c.Client(), in)
			check(t, err)
			_, err = job.Await(within(t, time.Minute))
			check(t, err)
		})
	}
	// A payload from elsewhere has members of its own, and lacks some.
	bill := sdk.NewTask("bill", func(_ context.Context, in before) (int, error) { return in.ID, nil })
	got, err := runJSON(t, sdk.NewWorkflow("w", func(in sdk.Ref[before]) sdk.Ref[int] { return sdk.Then(in, bill) }),
		`{"ID":1,"sender":"ann"}`)
	check(t, err)
	wantEqual(t, got, 1)
}

func TestSlips_AreErrors(t *testing.T) {
	client, task := sdktest.NewClient(t), identity[int]("task")
	for want, option := range map[string]sdk.SubmitOption{
		"JobKey":            sdk.JobKey(""),
		"Timeout(30ns)":     sdk.Timeout(30),
		"QueueWait(30ns)":   sdk.QueueWait(30),
		"JobTimeout(30ns)":  sdk.JobTimeout(30),
		"StartWithin(30ns)": sdk.StartWithin(30),
		"Retain(30ns)":      sdk.Retain(30),
		"throttle":          sdk.Throttle("k", 30),
	} {
		if _, err := task.Submit(t.Context(), client, 1, option); !errors.Is(err, sdk.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", want, err)
		} else {
			wantText(t, err, want)
		}
	}
	type mail struct{ Tenant string }
	wantText(t, sdk.Check("w", func(in sdk.Ref[mail]) sdk.Ref[mail] {
		return sdk.Then(in, identity[mail]("send"), sdk.PartitionBy("/tenat"), sdk.Delay(30))
	}), `has no field "tenat"`, "Delay(30ns)")

}
