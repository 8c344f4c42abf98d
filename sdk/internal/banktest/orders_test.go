// Package banktest runs the sagas, approvals, races and callbacks of the guides against an unreliable
// bank, for weeks of virtual time. Its only oracle is the bank's books, so it also finds a rule that
// is implemented as documented and loses money.
//
// A seed fixes the choices for each order, but not the order of concurrent events. A failure
// therefore prints the order's history.
package banktest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 2, "how many seeds to run")
)

const (
	day       = 24 * time.Hour
	orders    = 88
	listPrice = 100
)

// shop is the application with its cluster, customers and operator.
type shop struct {
	t        *testing.T
	ctx      context.Context
	client   *sdk.Client
	accounts [orders]*account
	quotes   atomic.Int64
	rewinds  atomic.Int64
	// lateCallbacks counts the confirmations of payments that were already refunded.
	lateCallbacks atomic.Int64
	// missedDeadlines counts how often a function has given up on a charge, including in replays.
	missedDeadlines atomic.Int64
}

func TestOrders_ArePaidOnceAndDeliveredOrCostNothing(t *testing.T) {
	invariants.Skip = true
	seen := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { trade(t, seed).audit(seen) })
		})
	}
	t.Log(seen)
	for _, what := range []string{
		"deliveries", "refunds", "refused refunds", "quotes", "rewinds", "missed deadlines", "late callbacks",
	} {
		if seen[what] == 0 {
			t.Errorf("there were no %s, so the run shows too little", what)
		}
	}
}

// trade runs the shop until long after its last order.
func trade(t *testing.T, seed uint64) *shop {
	cluster := sdktest.NewCluster(t, 1)
	s := &shop{t: t, ctx: t.Context(), client: cluster.Client()}
	for i := range s.accounts {
		s.accounts[i] = newAccount(rand.New(rand.NewPCG(seed, uint64(i))))
	}
	sagas, units := s.build(0)
	worker := cluster.StartWorker(sdk.WorkerConfig{}, units...)
	cluster.StartWorker(sdk.WorkerConfig{Queues: map[string]int{desk: 1}}, units...)
	for i, a := range s.accounts {
		s.after(oneOf(a, 0, time.Hour, 2*time.Hour), func() { s.order(i, sagas[i%len(sagas)]) })
	}

	time.Sleep(2*time.Hour + 30*time.Second) // the last orders are under way
	s.must(worker.Stop())
	_, units = s.build(1)
	cluster.StartWorker(sdk.WorkerConfig{}, units...)

	for _, away := range []time.Duration{time.Hour, 23 * time.Hour, 26 * time.Hour, 2 * day, 9 * day, day} {
		time.Sleep(away)
		s.makeRounds()
	}
	time.Sleep(14 * day)
	return s
}

// order plays a customer, who may cancel, and may later ask to have the order after all.
func (s *shop) order(n int, saga saga) {
	a := s.accounts[n]
	a.approve(listPrice)
	opts := []sdk.SubmitOption{sdk.JobKey(fmt.Sprint("order-", n))}
	if a.chance(0.2) {
		opts = append(opts, sdk.JobTimeout(oneOf(a, 3*time.Minute, 20*time.Minute, 30*time.Hour)))
	}
	job, err := saga.Submit(s.ctx, s.client, bill{Order: n, Amount: listPrice}, opts...)
	if err != nil {
		s.t.Error(err)
		return
	}
	a.logf("job %s of workflow %s", job.ID(), saga.Name())
	if strings.HasPrefix(saga.Name(), desk) {
		if _, err := paperwork.Submit(s.ctx, s.client, 5*time.Minute); err != nil {
			s.t.Error(err)
		}
	}
	if a.chance(0.4) {
		select {
		case <-a.troubled:
		case <-time.After(oneOf(a, 1500*time.Millisecond, time.Hour, day)):
		}
		time.Sleep(oneOf(a, 0, time.Second, 2*time.Minute))
		a.logf("cancel: %v", s.client.Cancel(s.ctx, job.ID(), "by the customer"))
	}
	for range oneOf(a, 0, 1, 2) {
		time.Sleep(oneOf(a, time.Second, time.Hour, 26*time.Hour, 5*day))
		note, err := s.retry(job.ID(), "")
		a.logf("retry: %v %s", err, note)
		time.Sleep(time.Minute)
		s.follow(note)
	}
}

// audit checks the books, and counts in seen what has happened.
func (s *shop) audit(seen map[string]int) {
	seen["quotes"] += int(s.quotes.Load())
	seen["rewinds"] += int(s.rewinds.Load())
	seen["missed deadlines"] += int(s.missedDeadlines.Load())
	seen["late callbacks"] += int(s.lateCallbacks.Load())
	var refused []*sdk.TaskInfo
	for n, a := range s.accounts {
		books := a.statement()
		refused = append(refused, books.refused...)
		seen["deliveries"] += books.parcels
		seen["refunds"] += books.refunds
		seen["refused refunds"] += len(books.refused)
		if fault := s.faultIn(books); fault != "" {
			s.t.Errorf("order %d: %s\n%s", n, fault, strings.Join(a.events, "\n"))
		}
	}
	for _, job := range s.unfinished() {
		explanation, err := s.client.Explain(s.ctx, job.Id)
		s.must(err)
		// A call waits for as long as the bank refuses its refund.
		isRefused := func(refund *sdk.TaskInfo) bool { return strings.Contains(explanation.String(), refund.Job) }
		if !slices.ContainsFunc(refused, isRefused) {
			s.t.Errorf("job %s of workflow %s has not ended: %v", job.Id, job.Workflow, explanation)
		}
	}
}

func (s *shop) faultIn(books statement) string {
	if len(books.unapproved) > 0 {
		return fmt.Sprintf("nobody has approved the payments of %v", books.unapproved)
	}
	for _, refund := range books.refused {
		if !s.reported(refund) {
			return fmt.Sprintf("the refused refund in job %s is not among the problems %v", refund.Job, s.problems())
		}
	}
	balanced := books.payments == books.parcels && books.payments <= 1
	if !balanced && len(books.refused) == 0 {
		return fmt.Sprintf("it has %d payments and %d parcels", books.payments, books.parcels)
	}
	return ""
}

// after runs f later, unless the test has ended by then.
func (s *shop) after(d time.Duration, f func()) {
	timer := time.AfterFunc(d, f)
	context.AfterFunc(s.ctx, func() { timer.Stop() })
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
