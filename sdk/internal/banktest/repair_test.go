package banktest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// payout names the trouble that its first request meets, which also identifies it in the ledger.
type payout struct{ Trouble, Account string }

// ledger is a bank that answers a repeated key as it did the first time, whatever the request says.
type ledger struct {
	mu       sync.Mutex
	repaired bool // the bank and the network work again
	answers  map[string]error
	seen     map[string]bool
	paid     map[string][]string // the accounts, by trouble
}

func (l *ledger) book(key string, p payout) error {
	if _, repeated := l.answers[key]; !repeated {
		l.answers[key] = errDeclined
		if p.Account != "closed" {
			l.answers[key] = nil
			l.paid[p.Trouble] = append(l.paid[p.Trouble], p.Account)
		}
	}
	return l.answers[key]
}

func (l *ledger) pay(ctx context.Context, p payout) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := !l.seen[p.Trouble]
	l.seen[p.Trouble] = true
	switch {
	case l.repaired, p.Trouble == "declined", p.Trouble == "declined, and forked":
		return true, l.book(sdk.Key(ctx), p)
	case p.Trouble == "lost request":
		return false, errReset
	case p.Trouble == "lost response":
		_ = l.book(sdk.Key(ctx), p)
		return false, errReset
	case !first: // the second request never reaches the books, so it says nothing about the first
		return false, errFrozen
	case p.Trouble == "pending, then rejected":
		_ = l.book(sdk.Key(ctx), p)
		return false, sdk.Snooze(time.Minute)
	}
	_ = l.book(sdk.Key(ctx), p)
	return false, errReset
}

// An operator tries to correct every failed payout. Later, someone retries whatever has failed.
func TestRepair_PaysEachPayoutExactlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bank := &ledger{answers: map[string]error{}, seen: map[string]bool{}, paid: map[string][]string{}}
		pay := sdk.NewTask("pay", bank.pay, fewAttempts)
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, pay)
		s := &shop{t: t, ctx: t.Context(), client: cluster.Client()}
		jobs := map[string]string{}
		for trouble, account := range map[string]string{
			"declined": "closed", "declined, and forked": "closed", "lost request": "old", "lost response": "old",
			"lost response, then rejected": "old", "pending, then rejected": "old",
		} {
			job, err := pay.Submit(s.ctx, s.client, payout{Trouble: trouble, Account: account})
			s.must(err)
			jobs[trouble] = job.ID()
		}
		time.Sleep(day)
		bank.mu.Lock()
		bank.repaired = true
		bank.mu.Unlock()

		for trouble, id := range jobs {
			corrected := payout{Trouble: trouble, Account: "new"}
			if trouble == "declined, and forked" {
				s.replace(id, corrected)
				continue
			}
			err := s.client.Repair(s.ctx, id, sdk.RepairConfig{Input: corrected})
			if errors.Is(err, sdk.ErrConflict) == (trouble == "declined") {
				t.Errorf("%s: the corrected retry returns %v", trouble, err)
			}
			if trouble == "lost request" { // the bank has confirmed that it does not know the key
				s.replace(id, corrected, "pay")
			}
		}
		time.Sleep(time.Hour)
		s.retryInBulk()
		time.Sleep(time.Hour)
		s.retryInBulk()
		time.Sleep(time.Hour)

		bank.mu.Lock()
		defer bank.mu.Unlock()
		want := map[string][]string{
			"declined": {"new"}, "declined, and forked": {"new"}, "lost request": {"new"}, "lost response": {"old"},
			"lost response, then rejected": {"old"}, "pending, then rejected": {"old"},
		}
		if diff := cmp.Diff(want, bank.paid); diff != "" {
			t.Errorf("payments (-want +got):\n%s", diff)
		}
		for dead, err := range s.client.Dead(s.ctx, sdk.DeadFilter{}) {
			t.Errorf("the dead-letter queue still has %v, %v", dead, err)
		}
	})
}

func (s *shop) replace(id string, p payout, noEffect ...string) {
	_, err := s.client.Fork(s.ctx, id, "", sdk.WithInput(p), sdk.WithAnswers(sdk.Answers{NoEffect: noEffect}))
	s.must(err)
}

func (s *shop) retryInBulk() {
	q := &apiv1.StartBulkRequest{Operation: &apiv1.BulkOperation{Action: "RETRY", All: true}}
	s.must(s.client.Call(s.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.StartBulk(ctx, q)
		return err
	}))
}
