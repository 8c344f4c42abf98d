package durable_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var errMailDown = errors.New("the mail service is down")

func TestAsk_AMailOutageIsNoTimeout(t *testing.T) {
	inOffice(t, func(o *office) {
		var mailWorks atomic.Bool
		f := durable.Define("f", func(ctx context.Context, within time.Duration) (string, error) {
			link := yesOrNo("pay")
			link.Within = within
			return verdict(durable.Ask(ctx, "allow", link, func(ctx context.Context, url string) error {
				if !mailWorks.Load() {
					return errMailDown
				}
				return o.mail("pay")(ctx, url)
			}).Get(ctx))
		})
		o.serve(f)
		for within, want := range map[time.Duration]string{3 * time.Second: "closed before", time.Minute: "is down"} {
			mailWorks.Store(false)
			job := submit(o.world, f, within)
			wantFailure(o.world, job, "step ask allow", want)
			o.wantJournal(job.ID(), "question:allow:FAILURE step:ask allow:FAILURE first:answer to allow:FAILURE")
			mailWorks.Store(true)
			o.must(job.Retry(o.ctx))
			o.answer(o.read("pay"), "Yes")
			wantResult(o.world, job, "ann:true")
		}
	})
}

func TestAsk_AnAnswerCountsAlthoughSendingFails(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			return verdict(durable.Ask(ctx, "allow", yesOrNo("pay"), func(ctx context.Context, url string) error {
				return errors.Join(o.mail("pay")(ctx, url), errMailDown)
			}).Get(ctx))
		})
		o.serve(f)
		job := submit(o.world, f, 0)
		o.answer(o.read("pay"), "Yes")
		wantResult(o.world, job, "ann:true")
	})
}

func TestAsk_AFailingReminderGivesUpSoonAndIsLogged(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			q := o.ask(ctx, "pay")
			_ = q.Send(ctx, "bob", func(context.Context, string) error { return errMailDown })
			_ = q.Send(ctx, "eve", o.mail("eve"))
			return verdict(q.Get(ctx))
		})
		warnings := &phraseCounter{phrase: "sending a question has failed"}
		o.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(warnings, nil))}, f)
		job := submit(o.world, f, 0)
		ann := o.read("pay")
		o.read("eve")
		if n := warnings.count.Load(); n != 1 {
			o.Errorf("%d warnings before the answer, want 1", n)
		}
		o.answer(ann, "Yes")
		wantResult(o.world, job, "ann:true")
	})
}

type phraseCounter struct {
	phrase string
	count  atomic.Int64
}

func (c *phraseCounter) Write(line []byte) (int, error) {
	c.count.Add(int64(strings.Count(string(line), c.phrase)))
	return len(line), nil
}

func TestAsk_AnInvalidLinkIsNotRetried(t *testing.T) {
	links := map[string]sdk.Link[float64]{
		"public URL": {At: "/jobs", Answers: []sdk.Answer[float64]{{Label: "Yes"}}},
		"NaN":        {Answers: []sdk.Answer[float64]{{Label: "Yes", Value: math.NaN()}}},
	}
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, fault string) (sdk.Received[float64], error) {
			link := links[fault]
			link.Asks = "pay"
			return durable.Ask(ctx, "allow", link, o.mail("pay")).Get(ctx)
		})
		retries := &phraseCounter{phrase: "attempt=2"}
		o.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(retries, nil))}, f)
		for fault := range links {
			wantFailure(o.world, submit(o.world, f, fault), "step ask allow", fault)
			if retries.count.Swap(0) > 0 {
				o.Errorf("%s: the step was retried", fault)
			}
		}
	})
}

func TestAsk_AnotherButtonHoldsTheJob(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, button sdk.Answer[int]) (int, error) {
			link := sdk.Link[int]{For: "ann", Asks: "pay", Answers: []sdk.Answer[int]{button}}
			answer, err := durable.Ask(ctx, "allow", link, o.mail("pay")).Get(ctx)
			o.step(ctx, "pay")
			return answer.Value, err
		})
		o.serve(f)
		job := submit(o.world, f, sdk.Answer[int]{Label: "Pay 1", Value: 1})
		o.answer(o.read("pay"), "Pay 1")
		wantResult(o.world, job, 1)
		for _, button := range []sdk.Answer[int]{{Label: "Pay 900", Value: 1}, {Label: "Pay 1", Value: 900}} {
			fork, err := o.Client().Fork(o.ctx, job.ID(), "pay", sdk.WithInput(button), sdk.WithAnswers(anyway))
			o.must(err)
			time.Sleep(5 * time.Second)
			if held := o.journal(fork).Held; !strings.Contains(held, "other answers") {
				o.Errorf("%v: the hold is %q", button, held)
			}
		}
		o.wantEffects("pay")
	})
}
