package sdktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// The types of one task, as they were when its jobs were submitted, and as its worker has them.
type (
	mailThen struct {
		To    string `json:"to"`
		Size  int    `json:"size"`
		Gone  bool   `json:"gone"`
		Inner []part `json:"inner"`
	}
	part    struct{ N int32 }
	mailNow struct {
		To    string     `json:"to"`
		Size  float64    `json:"size"`
		Reply *string    `json:"reply,omitempty"`
		Inner []widePart `json:"inner"`
	}
	widePart struct {
		N int64
		M map[string]int
	}
	mailOther struct {
		To []string `json:"to"`
	}
)

// TestTypes_JobsThatWaitRunWhenTheTypeHasGrown: a member more, one less, and wider numbers.
func TestTypes_JobsThatWaitRunWhenTheTypeHasGrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		ctx := t.Context()
		job, err := sdk.Declare[mailThen, int]("mail").Submit(ctx, c.Client(), mailThen{To: "a", Size: 3, Gone: true, Inner: []part{{7}}})
		if err != nil {
			t.Fatal(err)
		}
		now := sdk.NewTask("mail", func(_ context.Context, m mailNow) (float64, error) {
			if m.To != "a" || m.Reply != nil || len(m.Inner) != 1 {
				t.Errorf("the input is %+v", m)
			}
			return m.Size + float64(m.Inner[0].N), nil
		})
		c.StartWorker(sdk.WorkerConfig{}, now)
		if got, err := job.Await(ctx); got != 10 || err != nil {
			t.Errorf("the job that waited gives %v, %v", got, err)
		}
		// Old and new programs submit beside each other.
		for range 2 {
			a, err := sdk.Declare[mailThen, int]("mail").Submit(ctx, c.Client(), mailThen{To: "a", Inner: []part{{1}}})
			if err != nil {
				t.Fatal(err)
			}
			b, err := now.Submit(ctx, c.Client(), mailNow{To: "a", Size: 0.5, Inner: []widePart{{N: 1}}})
			if err != nil {
				t.Fatal(err)
			}
			got, errA := a.Await(ctx)
			wide, errB := b.Await(ctx)
			if got != 1 || wide != 1.5 || errA != nil || errB != nil {
				t.Errorf("%v, %v, %v, %v", got, wide, errA, errB)
			}
		}
	})
}

// TestTypes_AnUndecodableValueFailsOnlyItsJob: the message has both types, and the worker goes on.
func TestTypes_AnUndecodableValueFailsOnlyItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		ctx := t.Context()
		bad, err := sdk.Declare[mailThen, int]("mail").Submit(ctx, c.Client(), mailThen{To: "a", Size: 3})
		if err != nil {
			t.Fatal(err)
		}
		good, err := square.Submit(ctx, c.Client(), 3)
		if err != nil {
			t.Fatal(err)
		}
		c.StartWorker(sdk.WorkerConfig{}, square, sdk.NewTask("mail", func(context.Context, mailOther) (int, error) { return 0, nil }))
		if got, err := good.Await(ctx); got != 9 || err != nil {
			t.Errorf("the other task gives %v, %v", got, err)
		}
		_, err = bad.Await(ctx)
		if _, ok := errors.AsType[*sdk.JobError](err); !ok {
			t.Fatalf("got %v", err)
		}
		for _, want := range []string{`mailOther.to`, `{"gone":bool,"inner":null,"size":int,"to":string}`, `{"to":[string]}`} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s is missing in: %v", want, err)
			}
		}
	})
}
