//go:build full

package flows

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestDocument(t *testing.T) {
	greeted := "greeted the sender"
	for text, want := range map[string]Handled{
		"Invoice of ann@example.org": {Done: "booked a", Greeting: &greeted},
		"A contract":                 {Done: "signed a"},
		"Hello":                      {Done: "filed a"},
	} {
		if diff := cmp.Diff(want, sdktest.Run(t, Document, Page{Name: "a", Text: text})); diff != "" {
			t.Error(text, diff)
		}
	}
}

func TestExpense(t *testing.T) {
	for _, c := range []struct {
		after time.Duration
		yes   bool
		want  string
	}{{time.Hour, true, "paid 30"}, {25 * time.Hour, true, "paid 30"}, {time.Hour, false, "declined"}, {0, false, "declined"}} {
		synctest.Test(t, func(t *testing.T) {
			cluster := sdktest.NewCluster(t, 1)
			cluster.StartWorker(sdk.WorkerConfig{}, Expense)
			job, err := Expense.Submit(t.Context(), cluster.Client(), Report{ID: 7, Who: "ann", Amount: 30})
			if err != nil {
				t.Fatal(err)
			}
			if c.after > 0 {
				time.Sleep(c.after)
				if c.yes {
					err = approve(t.Context(), cluster.Client(), job.ID())
				} else {
					err = Decided.Send(t.Context(), cluster.Client(), sdk.ToJob(job.ID()), Decision{})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if got, err := job.Await(t.Context()); got != c.want || err != nil {
				t.Errorf("%+v: %s, %v", c, got, err)
			}
		})
	}
}

func TestBuy_IsAllOrNothing(t *testing.T) {
	var done []string
	bank, refund, shelf, carrier := Bank, Refund, Shelf, Carrier
	defer func() { Bank, Refund, Shelf, Carrier = bank, refund, shelf, carrier }()
	charged := ""
	Bank = func(_ context.Context, key string, amount int) (string, error) {
		charged = key
		done = append(done, "charge")
		return "c", nil
	}
	Refund = func(_ context.Context, key string) error {
		if key != charged {
			t.Errorf("%s is refunded, charged was %s", key, charged)
		}
		done = append(done, "refund")
		return nil
	}
	Shelf = func(_ context.Context, _, item string, take bool) error {
		if !take {
			item = "no " + item
		}
		done = append(done, item)
		return nil
	}
	Carrier = func(context.Context, string, Order) (string, error) {
		return "", sdk.NoEffect(errors.New("nobody lives there"))
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, Buy)
		job, err := Buy.Submit(t.Context(), c.Client(), Order{ID: 7, Items: []string{"hat", "scarf"}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = job.Await(t.Context())
		var failed *sdk.JobError
		if !errors.As(err, &failed) || failed.Undo != "UNDONE" {
			t.Fatal(err)
		}
		want := []string{"charge", "hat", "scarf", "no hat", "no scarf", "refund"}
		if diff := cmp.Diff(want, done); diff != "" {
			t.Error(diff)
		}
		Carrier, done = carrier, nil
		before := charged
		if err := job.Retry(t.Context()); err != nil {
			t.Fatal(err)
		}
		if out, err := job.Await(t.Context()); out != "parcel" || err != nil || charged == before {
			t.Errorf("%s, %v; charged as %s, before as %s", out, err, charged, before)
		}
		if diff := cmp.Diff([]string{"charge", "hat", "scarf"}, done); diff != "" {
			t.Error(diff)
		}
	})
}

func TestSubscription(t *testing.T) {
	wantBills := 2 // an idle node takes more than a second of CPU time for each virtual month
	if testrun.Nightly() {
		wantBills = 10
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, Subscription)
		job, err := Subscription.Submit(t.Context(), cluster.Client(), Member{ID: 7, Price: 9})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(15+30*(wantBills-1)) * day) // the first bill is due after 14 days
		status, err := job.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		bills := 0
		for _, s := range status.Steps {
			if s.Task == Bill.Name() && s.State == "SUCCESS" {
				bills++
			}
		}
		if err := Left.Send(t.Context(), cluster.Client(), sdk.ToSubject(7), "too dear"); err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != "left" || err != nil || bills != wantBills {
			t.Errorf("%s after %d bills, %v", got, bills, err)
		}
	})
}

func TestRenting_IsOneJob(t *testing.T) {
	bills := map[string]bool{}
	debit := Debit
	defer func() { Debit = debit }()
	Debit = func(_ context.Context, key string, _ Tenant) error {
		bills[key] = true
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, Renting)
		job, err := Renting.Submit(t.Context(), cluster.Client(), Tenant{ID: 7, Price: 9})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(31 * day)
		if err := MovedOut.Send(t.Context(), cluster.Client(), sdk.ToSubject(7), "too dear"); err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != "too dear" || err != nil || len(bills) != 1 {
			t.Errorf("%s after %d bills, %v", got, len(bills), err)
		}
	})
}

func TestPurchase_GoesOnWithTwoQuotes(t *testing.T) {
	supplier := Supplier
	defer func() { Supplier = supplier }()
	canceled := false
	Supplier = func(ctx context.Context, name, part string) (Quote, error) {
		switch name {
		case "nut": // never answers
			<-ctx.Done()
			canceled = true
			return Quote{}, ctx.Err()
		case "washer":
			time.Sleep(time.Hour)
		}
		return Quote{From: name, Price: len(name)}, nil
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		w := cluster.StartWorker(sdk.WorkerConfig{}, Purchase)
		job, err := Purchase.Submit(t.Context(), cluster.Client(), "M8")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != "bolt for 4" || err != nil {
			t.Errorf("%s, %v", got, err)
		}
		w.Stop()
		if !canceled {
			t.Error("the supplier that did not answer is still waited for")
		}
	})
}

func TestSurvey_GoesOnWithThreeQuotes(t *testing.T) {
	supplier := Supplier
	defer func() { Supplier = supplier }()
	var canceled atomic.Int32
	Supplier = func(ctx context.Context, name, _ string) (Quote, error) {
		if strings.HasPrefix(name, "slow") {
			<-ctx.Done()
			canceled.Add(1)
			return Quote{}, ctx.Err()
		}
		return Quote{From: name, Price: len(name)}, nil
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		w := cluster.StartWorker(sdk.WorkerConfig{}, Survey)
		job, err := Survey.Submit(t.Context(), cluster.Client(), []string{"slow 1", "bolt", "nut", "slow 2", "washer"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != 3 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
		w.Stop()
		if n := canceled.Load(); n != 2 {
			t.Errorf("%d of 2 suppliers that did not answer are told", n)
		}
	})
}

func TestShopping_BeginsWithTheFirstChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 3)
		cluster.StartWorker(sdk.WorkerConfig{}, Shopping)
		var ids []string
		var last *sdk.Job[Cart]
		for _, item := range []string{"hat", "scarf", "gloves", ""} {
			job, err := change(t.Context(), cluster.Client(), 7, Change{Item: item})
			if err != nil {
				t.Fatal(err)
			}
			ids, last = append(ids, job.ID()), job
		}
		got, err := last.Await(t.Context())
		if diff := cmp.Diff(Cart{Customer: 7, Items: []string{"hat", "scarf", "gloves"}}, got); diff != "" || err != nil {
			t.Error(diff, err)
		}
		if ids[0] != ids[3] {
			t.Errorf("one cart is the jobs %v", ids)
		}
	})
}

func TestOrders_AreJobsOfTheirOwn(t *testing.T) {
	carrier := Carrier
	defer func() { Carrier = carrier }()
	Carrier = func(_ context.Context, _ string, o Order) (string, error) { return fmt.Sprint("parcel ", o.ID), nil }
	var orders []Order
	var want []string
	for i := range 12 {
		orders, want = append(orders, Order{ID: i}), append(want, fmt.Sprint("parcel ", i))
	}
	if diff := cmp.Diff(want, sdktest.Run(t, Orders, orders)); diff != "" {
		t.Error(diff)
	}
}

func TestTryOrders_ReturnsTheErrorOfAFailedOrder(t *testing.T) {
	carrier := Carrier
	defer func() { Carrier = carrier }()
	Carrier = func(_ context.Context, _ string, o Order) (string, error) {
		if o.ID == 1 {
			return "", sdk.NoEffect(errors.New("no such address"))
		}
		return "parcel", nil
	}
	got := sdktest.Run(t, TryOrders, []Order{{ID: 1}, {ID: 2}})
	if len(got) != 2 || got[0].Error == nil || got[0].Error.Message != "ship order 1: no such address" || got[1].Value != "parcel" {
		t.Errorf("got %+v", got)
	}
}

func TestEdited_RunsWhatATaskHasPlanned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, Edited, Trim, Shout)
		for text, want := range map[string]string{" quiet ": "quiet", " loud, loud ": "LOUD, LOUD!!"} {
			job, err := Edited.Submit(t.Context(), cluster.Client(), text)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := job.Await(t.Context()); got != want || err != nil {
				t.Errorf("%q, %v", got, err)
			}
			for _, text := range []string{"", "edited"} {
				var parts []string
				for part, err := range cluster.Client().List(t.Context(), sdk.JobFilter{PartOf: job.ID(), Text: text}) {
					if err != nil {
						t.Fatal(err)
					}
					parts = append(parts, part.Workflow+" of "+part.PartOf+" "+part.PartStep)
				}
				if diff := cmp.Diff([]string{"edited of " + job.ID() + " text.edit.steps"}, parts); diff != "" {
					t.Errorf("the jobs of this one, with the text %q: %s", text, diff)
				}
			}
		}
	})
}

const day = 24 * time.Hour
