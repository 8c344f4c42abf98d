package durable_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// office is a world with a mail service, which drops a message whose key it has seen.
type office struct {
	*world
	mails chan mail
	seen  sync.Map
}

type mail struct{ subject, url string }

func inOffice(t *testing.T, test func(o *office)) {
	inWorld(t, func(w *world) {
		o := &office{world: w, mails: make(chan mail, 20)}
		test(o)
		if len(o.mails) > 0 {
			w.Errorf("unexpected mail %q", (<-o.mails).subject)
		}
	})
}

func (o *office) mail(subject string) func(context.Context, string) error {
	return func(ctx context.Context, url string) error {
		if _, repeated := o.seen.LoadOrStore(sdk.Key(ctx), true); !repeated {
			o.mails <- mail{subject, url}
		}
		return nil
	}
}

func yesOrNo(text string) sdk.Link[bool] {
	return sdk.Link[bool]{
		At: "https://example.org/jobs", For: "ann", Asks: text, Within: time.Minute,
		Answers: []sdk.Answer[bool]{{Label: "Yes", Value: true}, {Label: "No"}},
	}
}

func (o *office) ask(ctx context.Context, text string) *durable.Question[bool] {
	return durable.Ask(ctx, "allow", yesOrNo(text), o.mail(text))
}

// read returns the link in the next mail, when a second of virtual time has let its function go on.
func (o *office) read(subject string) (url string) {
	o.Helper()
	select {
	case m := <-o.mails:
		if m.subject != subject {
			o.Fatalf("the next mail is %q, want %q", m.subject, subject)
		}
		time.Sleep(time.Second)
		return m.url
	case <-time.After(10 * time.Minute):
		o.Fatalf("no mail %q", subject)
		return ""
	}
}

func (o *office) answer(url, label string) {
	o.Helper()
	o.must(sdktest.Answer(o.ctx, o.Client(), url, label))
}

func (o *office) wantClosed(url, why string) {
	o.Helper()
	if err := sdktest.Answer(o.ctx, o.Client(), url, "Yes"); err == nil || !strings.Contains(err.Error(), why) {
		o.Fatalf("the link gives %v, want %q", err, why)
	}
}

func verdict(answer sdk.Received[bool], err error) (string, error) {
	return fmt.Sprint(answer.By, ":", answer.Value), err
}

func TestAsk_AnAnswerCountsOnlyForItsQuestion(t *testing.T) {
	allow := sdk.NewSignal[bool]("allow")
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (all []string, err error) {
			for _, tool := range []string{"read", "write", "drop"} {
				q := o.ask(ctx, tool)
				if err := q.Send(ctx, "bob", o.mail("bob")); err != nil {
					return nil, err
				}
				text, err := verdict(q.Get(ctx))
				if errors.Is(err, durable.ErrTimeout) {
					text = "timeout"
				}
				all = append(all, text)
			}
			return all, nil
		})
		o.serve(f)
		job := submit(o.world, f, 0, sdk.WithSignal(allow, true))
		second := o.read("read")
		first := o.read("bob")
		o.answer(first, "Yes")
		late := o.read("write")
		o.read("bob")
		o.wantClosed(first, "Answer: Yes")
		o.wantClosed(second, "answered through another link")
		drop := o.read("drop")
		o.read("bob")
		o.wantClosed(late, "expired")
		e, err := o.Client().Explain(o.ctx, job.ID())
		o.must(err)
		const want = "waiting for someone to answer the question allow through its link"
		if r := e.Reasons[0]; r.Text != want || r.UntilMs == 0 {
			o.Errorf("the explanation is %v", e)
		}
		if err := sdktest.Answer(o.ctx, o.Client(), drop, "Maybe"); !errors.Is(err, sdk.ErrInvalid) {
			o.Errorf("an unknown button: %v", err)
		}
		o.answer(drop, "No")
		wantResult(o.world, job, []string{"bob:true", "timeout", "ann:false"})
	})
}

func TestAsk_TheLinkOfAFailedAttemptWorksBeforeTheWait(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			q := durable.Ask(ctx, "allow", yesOrNo("pay"), func(ctx context.Context, url string) error {
				if err := o.mail("pay")(ctx, url); sdk.Info(ctx).Attempt > 1 {
					return err
				}
				return errors.New("the response was lost")
			})
			timer := durable.After(ctx, 50*time.Second)
			durable.Sleep(ctx, 2*time.Minute)
			if durable.First(ctx, timer, q) == 0 {
				return "the timer was first", nil
			}
			return verdict(q.Get(ctx))
		})
		o.serve(f)
		job := submit(o.world, f, 0)
		url := o.read("pay")
		time.Sleep(30 * time.Second)
		o.must(o.Client().Pause(o.ctx, job.ID(), ""))
		o.answer(url, "Yes")
		o.must(o.Client().Resume(o.ctx, job.ID()))
		wantResult(o.world, job, "ann:true")
	})
}

func TestAsk_ARetryAsksEverybodyAgainAndRepeatsNothingElse(t *testing.T) {
	inOffice(t, func(o *office) {
		reserve := o.task("reserve")
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			q := o.ask(ctx, "pay")
			_, _ = durable.Call(ctx, reserve, "")
			if durable.First(ctx, q, durable.After(ctx, 10*time.Second)) == 1 {
				_ = q.Send(ctx, "ann", o.mail("reminder"))
				_ = q.Send(ctx, "bob", o.mail("bob"))
			}
			durable.First(ctx, q, durable.Next(ctx, proceed))
			_ = q.Send(ctx, "eve", o.mail("too late"))
			return verdict(q.Get(ctx))
		})
		parent := durable.Define("parent", func(ctx context.Context, n int) (string, error) {
			return durable.Call(ctx, f, n)
		})
		o.serve(parent, f, reserve)
		job := submit(o.world, parent, 0)
		old := o.read("pay")
		o.read("reminder")
		o.read("bob")
		wantFailure(o.world, job, "question allow got no answer within 1m")
		if e, _ := o.Client().Explain(o.ctx, job.ID()); strings.Contains(e.String(), "only replays") {
			o.Errorf("the explanation is %v", e)
		}
		o.must(job.Retry(o.ctx))
		o.read("pay")
		o.read("bob")
		o.wantClosed(old, "completed")

		o.must(o.Client().Cancel(o.ctx, job.ID(), "")) // during the wait
		wantFailure(o.world, job)
		time.Sleep(time.Second)
		o.must(job.Retry(o.ctx))
		o.read("pay")
		o.answer(o.read("bob"), "No")
		wantResult(o.world, job, "bob:false")
		o.wantEffects("reserve:")
	})
}

func TestAsk_ARewindOrForkThatRepeatsTheWaitAsksAgain(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			o.step(ctx, "think")
			text, _ := verdict(o.ask(ctx, "pay").Get(ctx))
			return durable.Step(ctx, "pay", func(context.Context) (int, error) {
				return 0, sdk.Permanent(errors.New(text))
			})
		})
		o.serve(f)
		for _, from := range []string{"think", "allow", "ask allow", "answer to allow"} {
			job := submit(o.world, f, 0)
			o.answer(o.read("pay"), "Yes")
			wantFailure(o.world, job, "ann:true")
			o.must(job.Retry(o.ctx)) // keeps the wait
			wantFailure(o.world, job, "ann:true")

			o.must(o.Client().RetryFrom(o.ctx, job.ID(), from, sameKeys))
			o.answer(o.read("pay"), "No")
			wantFailure(o.world, job, "ann:false")

			job = submit(o.world, f, 0)
			o.answer(o.read("pay"), "Yes")
			wantFailure(o.world, job, "ann:true")
			fork, err := o.Client().Fork(o.ctx, job.ID(), from, sdk.WithAnswers(anyway))
			o.must(err)
			o.answer(o.read("pay"), "No")
			wantFailure(o.world, f.Attach(o.Client(), fork), "ann:false")
		}
	})
}

func TestAsk_AForkOfAWaitingJobHasItsOwnQuestion(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			return verdict(o.ask(ctx, "pay").Get(ctx))
		})
		o.serve(f)
		job := submit(o.world, f, 0)
		original := o.read("pay")
		fork, err := o.Client().Fork(o.ctx, job.ID(), "answer to allow", sdk.WithAnswers(anyway))
		o.must(err)
		o.answer(original, "Yes")
		o.answer(o.read("pay"), "No")
		wantResult(o.world, job, "ann:true")
		wantResult(o.world, f.Attach(o.Client(), fork), "ann:false")
		o.wantJournal(fork, "question:allow:FAILURE step:ask allow:SUCCESS first:answer to allow:FAILURE "+
			"question:allow:SUCCESS step:ask allow:SUCCESS first:answer to allow:SUCCESS")
	})
}

func TestAsk_AnotherTextHoldsTheJobUntilItIsAsked(t *testing.T) {
	for _, from := range []string{"allow", "answer to allow"} {
		inOffice(t, func(o *office) {
			version := func(text string) *sdk.Task[int, string] {
				return durable.Define("f", func(ctx context.Context, _ int) (string, error) {
					q := o.ask(ctx, text)
					_ = q.Send(ctx, "bob", o.mail("bob"))
					return verdict(q.Get(ctx))
				})
			}
			f := version("pay 20")
			worker := o.serve(f)
			job := submit(o.world, f, 0)
			ann := o.read("pay 20")
			bob := o.read("bob")
			o.must(worker.Stop())
			o.serve(version("pay 9,000"))
			o.answer(ann, "Yes")
			time.Sleep(5 * time.Second)
			if held := o.journal(job.ID()).Held; !strings.Contains(held, "another text") {
				o.Fatalf("the hold is %q", held)
			}
			o.must(o.Client().RetryFrom(o.ctx, job.ID(), from))
			o.read("pay 9,000")
			o.wantClosed(ann, "no longer waits")
			o.wantClosed(bob, "no longer waits")
			o.answer(o.read("bob"), "No")
			wantResult(o.world, job, "bob:false")
		})
	}
}

func TestAsk_CancelAndContinueCloseTheLinks(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, run int) (string, error) {
			q := o.ask(ctx, "pay")
			if run == 0 {
				return "", durable.Continue(ctx, 1)
			}
			durable.First(ctx, q, durable.Next(ctx, proceed))
			q.Cancel(ctx)
			_, _ = o.ask(ctx, "next").Get(ctx)
			return verdict(q.Get(ctx))
		})
		o.serve(f)
		job := submit(o.world, f, 0)
		o.wantClosed(o.read("pay"), "no longer waits")
		canceled := o.read("pay")
		o.send(job.ID(), 1)
		next := o.read("next")
		o.wantClosed(canceled, "no longer waits")
		o.answer(next, "Yes")
		wantFailure(o.world, job, "question allow was canceled")
	})
}

func TestAsk_ARetrySendsWhatFailedAndKeepsAnUnusedAnswer(t *testing.T) {
	inOffice(t, func(o *office) {
		var mailWorks atomic.Bool
		f := durable.Define("f", func(ctx context.Context, early bool) (string, error) {
			q := durable.Ask(ctx, "allow", yesOrNo("pay"), func(ctx context.Context, url string) error {
				if !mailWorks.Swap(true) {
					return sdk.Permanent(errDeclined)
				}
				return o.mail("pay")(ctx, url)
			})
			durable.Now(ctx) // so the failed step is not the last entry
			if early {
				if _, err := durable.Receive(ctx, proceed, 10*time.Second); err != nil {
					return "", err
				}
			}
			return verdict(q.Get(ctx))
		})
		o.serve(f)
		job := submit(o.world, f, false)
		wantFailure(o.world, job, "step ask allow: declined")
		if e, _ := o.Client().Explain(o.ctx, job.ID()); strings.Contains(e.String(), "replays") {
			o.Errorf("the explanation is %v", e)
		}
		o.must(job.Retry(o.ctx))
		o.answer(o.read("pay"), "Yes")
		wantResult(o.world, job, "ann:true")

		job = submit(o.world, f, true)
		o.answer(o.read("pay"), "No")
		wantFailure(o.world, job, "no signal proceed")
		o.must(job.Retry(o.ctx))
		o.send(job.ID(), 1)
		wantResult(o.world, job, "ann:false")
	})
}

func TestAsk_ATextThatCannotBeShownIsAnError(t *testing.T) {
	inOffice(t, func(o *office) {
		f := durable.Define("f", func(ctx context.Context, text string) (string, error) {
			return verdict(o.ask(ctx, text).Get(ctx))
		})
		o.serve(f)
		long := strings.Repeat("x", 4001)
		for text, want := range map[string]string{"": "needs a text", "\a": "control", long: "4000"} {
			wantFailure(o.world, submit(o.world, f, text), "step ask allow", want)
		}
	})
}

func TestAsk_InAGraphAsksAgainWhenAnEarlierStepRunsAgain(t *testing.T) {
	inOffice(t, func(o *office) {
		approve := durable.Define("approve", func(ctx context.Context, n int64) (sdk.Received[bool], error) {
			return o.ask(ctx, fmt.Sprint("pay ", n)).Get(ctx)
		})
		o.retryOrder(func(n sdk.Ref[int64]) sdk.Ref[sdk.Received[bool]] { return sdk.Then(n, approve) })
	})
}

func TestLink_InAChildJobAsksAgainWhenAnEarlierStepRunsAgain(t *testing.T) {
	allow := sdk.NewSignal[bool]("allow")
	inOffice(t, func(o *office) {
		send := sdk.NewTask("send", func(ctx context.Context, n int64) (int64, error) {
			text := fmt.Sprint("pay ", n)
			url, err := allow.Link(ctx, sdk.ClientOf(ctx), sdk.Info(ctx).Job, yesOrNo(text))
			if err != nil {
				return 0, err
			}
			return n, o.mail(text)(ctx, url)
		})
		approve := sdk.NewWorkflow("approve", func(n sdk.Ref[int64]) sdk.Ref[sdk.Received[bool]] {
			return sdk.AwaitSignal(sdk.Then(n, send), allow)
		})
		o.retryOrder(func(n sdk.Ref[int64]) sdk.Ref[sdk.Received[bool]] { return sdk.ThenJob(n, approve) })
	})
}

// retryOrder runs a graph whose retry needs the approval of another amount.
func (o *office) retryOrder(approve func(amount sdk.Ref[int64]) sdk.Ref[sdk.Received[bool]]) {
	var amount atomic.Int64
	think := durable.Define("think", func(ctx context.Context, _ int) (int64, error) {
		compensate(ctx, "quote", double, 0)
		return durable.Step(ctx, "quote", func(context.Context) (int64, error) { return amount.Add(20), nil })
	})
	pay := sdk.NewTask("pay", func(_ context.Context, answer sdk.Received[bool]) (int, error) {
		return 0, sdk.Permanent(fmt.Errorf("approved: %v", answer.Value))
	})
	graph := sdk.NewWorkflow("order", func(in sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(approve(sdk.Then(in, think)), pay)
	})
	o.serve(graph)
	job := submit(o.world, graph, 0)
	o.answer(o.read("pay 20"), "Yes")
	wantFailure(o.world, job, "approved: true")
	time.Sleep(time.Second)
	o.must(job.Retry(o.ctx, anyway))
	o.answer(o.read("pay 40"), "No")
	wantFailure(o.world, job, "approved: false")
}

// wrapping is a codec that only wraps its values.
type wrapping struct{}

func (wrapping) Encode(plain, _ []byte) (sdk.Encoded, error) {
	return sdk.Encoded{Codec: "wrap", Data: plain}, nil
}

func (wrapping) Decode(e sdk.Encoded) ([]byte, error) { return e.Data, nil }

func TestAsk_EncodesTheAnswer(t *testing.T) {
	inOffice(t, func(o *office) {
		o.ConfigureClients(func(c *sdk.ClientConfig) { c.Codec = wrapping{} })
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			return verdict(o.ask(ctx, "pay").Get(ctx))
		})
		o.serve(f)
		job, err := f.Submit(o.ctx, o.NewClient("app"), 0)
		o.must(err)
		o.answer(o.read("pay"), "Yes")
		wantResult(o.world, job, "ann:true")
		o.wantJournal(job.ID(), "question:allow:SUCCESS step:ask allow:SUCCESS first:answer to allow:SUCCESS")
		if stored := string(o.journal(job.ID()).Entries[0].Value); !strings.Contains(stored, `"$encoded":"wrap"`) {
			o.Errorf("the answer is stored as %s", stored)
		}
	})
}

func TestAsk_RetryAfterOutlastsALongOutageOfTheMail(t *testing.T) {
	inWorld(t, func(w *world) {
		back := time.Now().Add(3 * time.Hour)
		f := durable.Define("f", func(ctx context.Context, _ int) (bool, error) {
			link := sdk.Link[bool]{For: "ann", Asks: "Pay?", Answers: []sdk.Answer[bool]{{Label: "Yes", Value: true}}}
			answer, err := durable.Ask(ctx, "pay", link, func(ctx context.Context, url string) error {
				if time.Now().Before(back) {
					return sdk.RetryAfter(errDeclined, time.Hour)
				}
				return sdktest.Answer(ctx, w.Client(), url, "Yes")
			}).Get(ctx)
			return answer.Value, err
		})
		w.serve(f)
		wantResult(w, submit(w, f, 0), true)
	})
}
