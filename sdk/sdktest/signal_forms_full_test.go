//go:build full

package sdktest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func (s *signalScene) link(person string) string {
	s.Helper()
	answers := []sdk.Answer[string]{{Label: "Yes", Value: person}}
	link := sdk.Link[string]{For: person, Answers: answers}
	url, err := planName.Link(s.Context(), s.cluster.Client(), s.job.ID(), link)
	s.settle(err)
	return url
}

func (s *signalScene) answer(url string) error {
	return sdktest.Answer(s.Context(), s.cluster.Client(), url, "Yes")
}

func TestUndecodableSignal_IsSetAside(t *testing.T) {
	for form, unit := range planReceivers(planName) {
		playSignals(t, form+"/corrected under its key", unit, func(s *signalScene) {
			s.send(planNumber, 7, sdk.SignalKey("k"))
			s.wantShown("set aside")
			s.send(planName, "pro", sdk.SignalKey("k"))
			s.wantResult("pro")
		})
		playSignals(t, form+"/keeps its timeout", unit, func(s *signalScene) {
			time.Sleep(40 * time.Second)
			s.send(planNumber, 7)
			time.Sleep(20 * time.Second)
			if status, _ := s.job.Status(s.Context()); sdk.StateOf(status) != sdk.Success {
				s.Fatalf("after its timeout, the job is %v", status)
			}
			s.wantResult("timeout")
		})
		playSignals(t, form+"/reaches a new worker", unit, func(s *signalScene) {
			s.send(planNumber, 7)
			s.deploy(planReceivers(planNumber)[form])
			s.wantResult("7")
		})
		playSignals(t, form+"/leaves links open", unit, func(s *signalScene) {
			url := s.link("ann")
			s.send(planNumber, 7)
			s.settle(s.answer(url))
			s.wantResult("ann")
		})
	}
}

func TestLink_ClosesAtAnotherAnswer(t *testing.T) {
	within := sdk.Within(time.Minute)
	forms := map[string]signalReceiver{
		"Receive": durable.Define("f", func(ctx context.Context, _ string) (string, error) {
			_, _ = durable.Receive(ctx, planName, time.Minute)
			return durable.Receive(ctx, planName, 0)
		}),
		"First": durable.Define("f", func(ctx context.Context, _ string) (string, error) {
			durable.First(ctx, durable.Next(ctx, planName), durable.After(ctx, time.Minute))
			return durable.Receive(ctx, planName, 0)
		}),
		"graph": sdk.NewWorkflow("w", func(in stringRef) stringRef {
			return signalValue(sdk.AwaitSignal(in, planName, within), planName)
		}),
	}
	ends := map[string]func(*signalScene){
		"another link": func(s *signalScene) { s.settle(s.answer(s.link("ann"))) },
		"a signal":     func(s *signalScene) { s.send(planName, "ann") },
	}
	for form, unit := range forms {
		playSignals(t, form+"/a timeout leaves it open", unit, func(s *signalScene) {
			reminded := s.link("bob")
			time.Sleep(2 * time.Minute)
			s.settle(s.answer(reminded))
			s.wantResult("bob")
		})
		for end, endWait := range ends {
			playSignals(t, form+"/"+end, unit, func(s *signalScene) {
				late := s.link("bob")
				endWait(s)
				if s.answer(late) == nil {
					s.Fatal("the link of the first wait has answered the second")
				}
				s.settle(s.answer(s.link("eve")))
				s.wantResult("eve")
			})
		}
	}
	playSignals(t, "before the wait", sdk.NewWorkflow("w", func(in stringRef) stringRef {
		return signalValue(signalValue(sdk.Then(in, slowEcho("ask", time.Minute)), planName), planName)
	}), func(s *signalScene) {
		links := []string{s.link("ann"), s.link("bob")}
		if slices.IndexFunc(links, func(url string) bool { return s.answer(url) != nil }) != 1 {
			s.Error("want only the first of two links to take an answer")
		}
	})
}
