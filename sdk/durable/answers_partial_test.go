package durable_test

import (
	"context"
	"errors"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// These tests are about work of which a part is done.

func (b *teller) payUnlessRefused(ctx context.Context, who string) (string, error) {
	if who != "bob" {
		return "paid", nil
	}
	return b.pay(ctx, who)
}

func TestRetry_AsksAboutADeletedChildAtAnyPosition(t *testing.T) {
	atTeller(t, func(b *teller) {
		payout := sdk.NewTask("payout", b.payUnlessRefused)
		one := sdk.NewWorkflow("one", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, payout) })
		all := sdk.NewWorkflow("all", func(in sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.EachJob(in, one) })
		b.serve(all)
		job := submit(b.world, all, []string{"ann", "bob"})
		wantFailure(b.world, job)
		for child, err := range b.Client().List(b.ctx, sdk.JobFilter{Workflow: "one"}) {
			b.must(err)
			if child.State == "FAILURE" {
				b.must(b.Client().Purge(b.ctx, child.Id))
			}
		}
		b.wantQuestion(b.Client().Retry(b.ctx, job.ID()), "#1: its child job was deleted", "all that begin with it")
	})
}

func TestRepair_ARecordedOnceHasHadItsEffect(t *testing.T) {
	atTeller(t, func(b *teller) {
		move := sdk.NewTask("move", func(ctx context.Context, to string) (string, error) {
			_, err := sdk.Once(ctx, "debit", func(ctx context.Context) (string, error) { return b.pay(ctx, to) })
			if err == nil && to == "nobody" {
				err = sdk.Permanent(errors.New("no such account"))
			}
			return to, err
		})
		b.repaired.Store(true)
		b.serve(move)
		job := submit(b.world, move, "nobody")
		wantFailure(b.world, job)
		untrue := sdk.Answers{NoEffect: []string{"move"}}
		corrected := sdk.RepairConfig{Input: "ann"}
		b.wantQuestion(b.Client().Repair(b.ctx, job.ID(), corrected, untrue), "saved progress", "--same-key move")
		_, err := b.Client().Fork(b.ctx, job.ID(), "", sdk.WithAnswers(untrue))
		b.wantQuestion(err, "saved progress", "job retry")
		b.must(b.Client().Repair(b.ctx, job.ID(), corrected, sdk.Answers{SameKey: []string{"move"}}))
		wantResult(b.world, job, "ann")
		b.wantPayments(1)
	})
}

func TestRetry_AnAnswerVouchesForOneAttemptOfAnAtMostOnceTask(t *testing.T) {
	atTeller(t, func(b *teller) {
		sms := sdk.NewTask("sms", b.pay, sdk.AtMostOnce())
		b.serve(sms)
		job := submit(b.world, sms, "ann")
		wantFailure(b.world, job)
		first := sdk.Answers{NoEffect: []string{"sms"}}
		b.must(b.Client().Retry(b.ctx, job.ID(), first))
		wantFailure(b.world, job)
		b.repaired.Store(true)
		b.wantQuestion(b.Client().Retry(b.ctx, job.ID(), first), "--no-effect sms@1", "give no answer")
		b.must(b.Client().Retry(b.ctx, job.ID(), sdk.Answers{NoEffect: []string{"sms@1"}}))
		wantResult(b.world, job, "paid")
	})
}

func TestRetry_NamesTheOpenItemsOfAnAtMostOnceMap(t *testing.T) {
	atTeller(t, func(b *teller) {
		sms := sdk.NewTask("sms", b.payUnlessRefused, sdk.AtMostOnce())
		all := sdk.NewWorkflow("all", func(in sdk.Ref[[]string]) sdk.Ref[[]string] {
			return sdk.Each(in, sms, sdk.MaxParallel(1))
		})
		b.serve(all)
		job := submit(b.world, all, []string{"ann", "bob", "eve"})
		wantFailure(b.world, job)
		b.repaired.Store(true)
		b.wantQuestion(b.Client().Retry(b.ctx, job.ID()), job.ID()+"/sms/1)", "`--no-effect sms#1`")
		b.must(b.Client().Repair(b.ctx, job.ID(), sdk.RepairConfig{NoEffect: []string{"sms#1"}}))
		wantResult(b.world, job, []string{"paid", "paid", "paid"})
	})
}
