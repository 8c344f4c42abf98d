package sdktest_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// TestSignal_FindsItsStepOverAFailover, by the job's id and by what it is about, also under a codec.
func TestSignal_FindsItsStepOverAFailover(t *testing.T) {
	type order struct {
		ID   int
		Name string
	}
	paid, said := sdk.NewSignal[string]("paid"), sdk.NewSignal[order]("said")
	tell := sdk.NewTask("tell", func(_ context.Context, r sdk.Received[order]) (string, error) {
		return r.By + " says " + r.Value.Name, nil
	})
	w := sdk.NewWorkflow("order", func(in sdk.Ref[order]) sdk.Ref[sdk.Pair[sdk.Received[string], string]] {
		first := sdk.AwaitSignal(in, paid, sdk.About(sdk.Pick(in, func(o *order) *int { return &o.ID })))
		return sdk.Zip(first, sdk.Then(sdk.AwaitSignal(first, said, sdk.OrFail(time.Hour)), tell))
	})
	for name, keys := range map[string]sdk.Codec{"plain": nil, "encoded": codec(t, "1", "1")} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, 3)
			c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = keys })
			c.StartWorker(sdk.WorkerConfig{}, w)
			job, err := w.Submit(t.Context(), c.Client(), order{ID: 7})
			if err != nil {
				t.Fatal(err)
			}
			if err := said.Send(t.Context(), c.Client(), sdk.ToJob(job.ID()), order{Name: "yes"}, sdk.SignalBy("ann")); err != nil {
				t.Fatal(err)
			}
			c.KillLeader()
			to := sdk.ToSubject(7)
			if keys != nil {
				to = sdk.ToJob(job.ID()) // the cluster cannot read what the signal is about
			}
			if err := paid.Send(t.Context(), c.Client(), to, "bank", sdk.SignalKey("k")); err != nil {
				t.Fatal(err)
			}
			out, err := job.Await(t.Context())
			if err != nil || out.First.Value != "bank" || out.First.Key != "k" || out.Second != "ann says yes" {
				t.Errorf("%s: %+v, %v", name, out, err)
			}
			if err := paid.Send(t.Context(), c.Client(), sdk.ToJob(job.ID()), "more"); !errors.Is(err, sdk.ErrConflict) {
				t.Errorf("%s: a job that has ended takes a signal: %v", name, err)
			}
		})
	}
}

type parcel struct {
	Order string `json:"order"`
	Note  string `json:"note"`
}

var (
	parcelArrived = sdk.NewSignal[parcel]("parcel.arrived")

	// awaitParcel waits for a signal about its input's order.
	awaitParcel = sdk.NewWorkflow("parcel", func(in sdk.Ref[parcel]) sdk.Ref[sdk.Pair[parcel, sdk.Received[parcel]]] {
		order := sdk.Pick(in, func(p *parcel) *string { return &p.Order })
		return sdk.Zip(in, sdk.AwaitSignal(in, parcelArrived, sdk.About(order)))
	})
)

func TestSignal_ReachesTheJobWithTheKey(t *testing.T) {
	for name, c := range map[string]struct {
		submit func(key string) sdk.SubmitOption
		to     func(key string) sdk.Recipient
	}{
		"ToJobKey": {sdk.JobKey, sdk.ToJobKey},
		"ToUnique": {
			func(key string) sdk.SubmitOption { return sdk.Unique(sdk.UniqueConfig{Key: key}) },
			func(key string) sdk.Recipient { return sdk.ToUnique(awaitParcel.Name(), key) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, client := t.Context(), sdktest.NewCluster(t, 1).Client()
				jobs := map[string]*sdk.Job[sdk.Pair[parcel, sdk.Received[parcel]]]{}
				for _, key := range []string{"a", "b"} {
					jobs[key] = must(awaitParcel.Submit(ctx, client, parcel{Order: "1"}, c.submit(key)))(t)
				}
				if err := parcelArrived.Send(ctx, client, c.to("unknown"), parcel{}); !errors.Is(err, sdk.ErrNotFound) {
					t.Errorf("a signal to an unknown key: %v, want ErrNotFound", err)
				}
				for _, key := range []string{"b", "a"} {
					if err := parcelArrived.Send(ctx, client, c.to(key), parcel{Note: key}); err != nil {
						t.Fatal(err)
					}
					if got := result(t, jobs[key]).Second.Value.Note; got != key {
						t.Errorf("job %s received the signal for %q", key, got)
					}
				}
			})
		})
	}
}

// webhookSender posts signed messages to a source of a cluster, over its in-memory network.
type webhookSender struct {
	source sdk.WebhookSource
	client *sdk.Client
	key    []byte
	http   http.Client
}

func newWebhookSender(t *testing.T) *webhookSender {
	key, secret := webhook.NewSecret()
	s := &webhookSender{source: sdk.WebhookSource{Name: "carrier", Secrets: []string{secret}}, key: key}
	c := sdktest.NewCluster(t, 1)
	c.ConfigureClients(func(cfg *sdk.ClientConfig) {
		s.http.Transport = &http.Transport{DialContext: cfg.Dialer, DisableKeepAlives: true}
	})
	s.client = c.Client()
	return s
}

func (s *webhookSender) post(t *testing.T, id, body string) {
	t.Helper()
	url := "http://node1:7400" + webhook.Path("default", s.source.Name)
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body)))(t)
	req.Header.Set("Content-Type", "application/json")
	webhook.Sign(req.Header, [][]byte{s.key}, id, time.Now(), []byte(body))
	res := must(s.http.Do(req))(t)
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); res.StatusCode/100 != 2 {
		t.Fatalf("message %s: %s: %s", id, res.Status, text)
	}
}

func TestSignalSetWebhookSource_SignalsTheJobThatWaitsForTheSubject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newWebhookSender(t)
		withOptions := s.source
		withOptions.Options = []sdk.SubmitOption{sdk.Retain(time.Hour)}
		if err := parcelArrived.SetWebhookSource(ctx, s.client, withOptions, "/order"); !errors.Is(err, sdk.ErrInvalid) {
			t.Errorf("a source of signals with job options: %v, want ErrInvalid", err)
		}
		if err := parcelArrived.SetWebhookSource(ctx, s.client, s.source, "/order"); err != nil {
			t.Fatal(err)
		}
		other := must(awaitParcel.Submit(ctx, s.client, parcel{Order: "6"}))(t)
		job := must(awaitParcel.Submit(ctx, s.client, parcel{Order: "7"}))(t)

		s.post(t, "m1", `{"order":"7","note":"at the door"}`)

		if got := result(t, job).Second.Value; got != (parcel{Order: "7", Note: "at the door"}) {
			t.Errorf("the job received %+v", got)
		}
		if state := must(other.Status(ctx))(t).State; state != string(sdk.Running) {
			t.Errorf("the job of another subject is %s", state)
		}
	})
}

func TestSetSignalSource_StartsOneJobPerSubjectAndSignalsIt(t *testing.T) {
	twoSignals := sdk.NewWorkflow("track", func(in sdk.Ref[parcel]) sdk.Ref[sdk.Pair[parcel, sdk.Pair[sdk.Received[parcel], sdk.Received[parcel]]]] {
		first := sdk.AwaitSignal(in, parcelArrived)
		return sdk.Zip(in, sdk.Zip(first, sdk.AwaitSignal(first, parcelArrived)))
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newWebhookSender(t)
		if err := sdk.SetSignalSource(ctx, s.client, s.source, parcelArrived, "/order", twoSignals); err != nil {
			t.Fatal(err)
		}

		s.post(t, "m1", `{"order":"7","note":"shipped"}`)
		s.post(t, "m1", `{"order":"7","note":"shipped"}`) // a repeated delivery
		s.post(t, "m2", `{"order":"8","note":"lost"}`)
		s.post(t, "m3", `{"order":"7","note":"delivered"}`)

		byState := map[sdk.State][]string{}
		for job, err := range s.client.List(ctx, sdk.JobFilter{}) {
			state := sdk.State(must(job, err)(t).State)
			byState[state] = append(byState[state], job.Id)
		}
		if len(byState) != 2 || len(byState[sdk.Success]) != 1 || len(byState[sdk.Running]) != 1 {
			t.Fatalf("jobs %v, want a finished one for order 7 and a waiting one for order 8", byState)
		}
		got := result(t, twoSignals.Attach(s.client, byState[sdk.Success][0]))
		if got.First.Note != "shipped" || got.Second.First.Value.Note != "shipped" || got.Second.Second.Value.Note != "delivered" {
			t.Errorf("input and signals: %+v", got)
		}
	})
}
