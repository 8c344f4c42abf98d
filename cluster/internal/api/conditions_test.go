package api

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// setting is something that a request with a condition sets, to one of several values.
type setting struct {
	name     string
	set      func(value uint64, createOnly bool, expected string) error
	revision func() string
	// frozen is the revision of the value 1. Log entries hold revisions, so it must never change.
	frozen string
}

func settingsOf(w *serverWorld) []setting {
	ctx, api := w.t.Context(), w.other
	queue := &apiv1.QueueName{Queue: "q"}
	hooks := func() *apiv1.ListWebhooksResponse { return opened(api.ListWebhooks(ctx, &apiv1.ListWebhooksRequest{})) }
	const graph = `{"v":1,"name":"t","steps":[{"name":"t","kind":"task","task":"t","input":{"op":"input"}}],"output":{"op":"input"}}`
	secrets := []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}
	return []setting{{
		name: "queue", frozen: "65287b7598b0f9e08c5e03cf8d142d13",
		set: func(n uint64, _ bool, expected string) error {
			settings := &apiv1.QueueSettings{Failure: &apiv1.Retention{Count: n}, StartedFirst: new(true)}
			_, err := api.SetQueue(ctx, &apiv1.SetQueueRequest{Name: queue, Settings: settings, ExpectedRevision: expected})
			return err
		},
		revision: func() string { return opened(api.GetQueue(ctx, &apiv1.GetQueueRequest{Name: queue})).Queue.Revision },
	}, {
		name: "limit", frozen: "4e3624599efe9341e86ceac939b5bd3b",
		set: func(n uint64, createOnly bool, expected string) error {
			l := &apiv1.Limit{Scope: "TASK", Name: "t", Kind: "RATE", N: n, PeriodMs: 1000}
			_, err := api.SetLimit(ctx, &apiv1.SetLimitRequest{Limit: l, CreateOnly: createOnly, ExpectedRevision: expected})
			return err
		},
		revision: func() string { return opened(api.ListLimits(ctx, &apiv1.ListLimitsRequest{})).Limits[0].Revision },
	}, {
		name: "namespace", frozen: "ba3327ea7e5267137cfa487efbf342bf",
		set: func(n uint64, createOnly bool, expected string) error {
			_, err := api.SetNamespace(ctx, &apiv1.SetNamespaceRequest{
				Name: "eu", Quota: &apiv1.Quota{Jobs: &n}, CreateOnly: createOnly, ExpectedRevision: expected,
			})
			return err
		},
		revision: func() string {
			return opened(api.GetNamespace(ctx, &apiv1.GetNamespaceRequest{Name: "eu"})).Namespace.Revision
		},
	}, {
		name: "schedule", frozen: "e9afaf9658376db265f6d564b4fc214e",
		set: func(n uint64, createOnly bool, expected string) error {
			input := &apiv1.Value{Inline: fmt.Append(nil, n)}
			_, err := api.SetSchedule(ctx, &apiv1.SetScheduleRequest{
				Schedule:   &apiv1.Schedule{Name: "s", Cron: "0 3 1 1 *", Graph: []byte(graph), Input: input},
				CreateOnly: createOnly, ExpectedRevision: expected,
			})
			return err
		},
		revision: func() string {
			opened(api.PauseSchedule(ctx, &apiv1.PauseScheduleRequest{Name: "s"})) // which is no setting
			return opened(api.GetSchedule(ctx, &apiv1.GetScheduleRequest{Name: "s"})).Schedule.Revision
		},
	}, {
		name: "source", frozen: "23c5f5be60c3ba1bc644b88e248afbc6",
		set: func(n uint64, createOnly bool, expected string) error {
			_, err := api.SetWebhook(ctx, &apiv1.SetWebhookRequest{
				Name:    &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: "w"}},
				Source:  &apiv1.WebhookSource{Scheme: "standard", Graph: []byte(graph), MaxBytes: uint32(n)},
				Secrets: secrets, CreateOnly: createOnly, ExpectedRevision: expected,
			})
			return err
		},
		revision: func() string { return hooks().Sources[0].Revision },
	}, {
		name: "endpoint", frozen: "1503c2453007719fd9e4f8ef8bed0a77",
		set: func(n uint64, createOnly bool, expected string) error {
			_, err := api.SetWebhook(ctx, &apiv1.SetWebhookRequest{
				Name:     &apiv1.WebhookName{Kind: &apiv1.WebhookName_Endpoint{Endpoint: "w"}},
				Endpoint: &apiv1.WebhookEndpoint{Url: "https://127.0.0.1/", Parallel: uint32(n)},
				Secrets:  secrets, CreateOnly: createOnly, ExpectedRevision: expected,
			})
			return err
		},
		revision: func() string { return hooks().Endpoints[0].Revision },
	}}
}

func TestConditions_AStaleRotationKeepsTheSecretInUse(t *testing.T) {
	w := newServerWorldAt(t, fsm.Version, Config{})
	endpoint := settingsOf(w)[5]
	if err := endpoint.set(1, true, ""); err != nil {
		t.Fatal(err)
	}
	seen := endpoint.revision()
	rotate := func(secret string) error {
		_, err := w.other.SetWebhook(t.Context(), &apiv1.SetWebhookRequest{
			Name:     &apiv1.WebhookName{Kind: &apiv1.WebhookName_Endpoint{Endpoint: "w"}},
			Endpoint: &apiv1.WebhookEndpoint{Url: "https://127.0.0.1/", Parallel: 1},
			Secrets:  []string{secret}, Rotate: true, ExpectedRevision: seen,
		})
		return err
	}
	for range 2 { // as with a double click
		if err := rotate("whsec_AfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"); err != nil {
			t.Fatal(err)
		}
	}
	wantCode(t, rotate("whsec_BfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"), "CONFLICT")
}

func TestConditions_KeepWhatTheCallerHasNotSeen(t *testing.T) {
	for _, version := range []uint32{fsm.VersionConditions - 1, fsm.Version} {
		for _, s := range settingsOf(newServerWorldAt(t, version, Config{})) {
			t.Run(fmt.Sprint(s.name, version), func(t *testing.T) {
				accept := func(value uint64, createOnly bool, expected string) {
					t.Helper()
					if err := s.set(value, createOnly, expected); err != nil {
						t.Fatal(err)
					}
					if err := s.set(value, createOnly, expected); err != nil && version >= fsm.VersionConditions {
						t.Fatalf("the repeat: %v", err)
					}
				}
				wantCode(t, s.set(1, false, s.frozen), "CONFLICT") // it does not exist
				accept(1, true, "")
				if s.name != "queue" {
					wantCode(t, s.set(2, true, ""), "CONFLICT")
				}
				first := s.revision()
				if first != s.frozen {
					t.Errorf("the revision is %q, want %q", first, s.frozen)
				}
				accept(2, false, first)
				second := s.revision()
				wantCode(t, s.set(3, false, first), "CONFLICT")
				accept(2, false, "")
				if got := s.revision(); got != second || got == first {
					t.Errorf("the revision is %s, want %s", got, second)
				}
			})
		}
	}
}

func TestSignal_ForAWaitAnswersNoOther(t *testing.T) {
	const graph = `{"v":1,"name":"asks","output":{"op":"input"},"steps":[
		{"name":"a","kind":"signal","task":"ok","input":{"op":"input"}},
		{"name":"b","kind":"signal","task":"ok","input":{"op":"step","step":"a"}}]}`
	for _, version := range []uint32{fsm.VersionConditions - 1, fsm.Version} {
		ctx, api := t.Context(), newServerWorldAt(t, version, Config{}).other
		job := &apiv1.Job{Graph: []byte(graph), Input: &apiv1.Value{Inline: []byte("1")}}
		id := opened(api.SubmitJobs(ctx, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})).Results[0].Id
		steps := func() []*apiv1.StepStatus { return opened(api.GetJob(ctx, &apiv1.GetJobRequest{Id: id})).Job.Steps }
		answer := &apiv1.SendSignalRequest{Id: id, Name: "ok", Value: []byte("true"), Wait: steps()[0].Wait}
		opened(api.SendSignal(ctx, answer))
		_, err := api.SendSignal(ctx, answer)
		wantCode(t, err, "CONFLICT")
		if got := steps()[1].State; got != "WAITING" {
			t.Errorf("version %d: the second wait is %s", version, got)
		}
	}
}
