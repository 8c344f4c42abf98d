package featuretest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func TestReceiveWebhook_AMessageIsOneJobHoweverOftenItComes(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetSource("s", fsmtest.Chain(t, 1), "one")))
	r := h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "a"), fsmtest.Receive("s", "m1", "b"), fsmtest.Receive("s", "m2", "c")))
	if a := r.Answers[1]; !a.Existing || a.Job != fsmtest.JobID("a") || r.Answers[2].Existing {
		t.Fatalf("answers %+v", r.Answers)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	h.Apply(fsmtest.Purge(fsmtest.JobID("a"))) // the message is remembered longer than its job
	h.Now += webhooks.ReceiptKeepMS - 1
	if a := h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "d"))).Answers[0]; !a.Existing {
		t.Fatal("a message became a second job within 7 days")
	}
	h.Now++
	h.Apply()
	if a := h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "e"))).Answers[0]; a.Existing {
		t.Fatal("a message is remembered for longer than 7 days")
	}
	h.Reopen()
	h.Replay(2)
}

func TestDelivery_IsWrittenInTheEntryThatEndedTheJob(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("all"), fsmtest.SetEndpoint("bad", webhooks.EventJobFailure), fsmtest.OpenWorker("w", 5, "t")))
	r := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`))
	r = h.Apply(fsmtest.Complete(r.Grants[0], `2`), fsmtest.Failure(r.Grants[1], "no", true))
	if !r.Webhooks {
		t.Fatal("the result does not say that something is to be delivered")
	}
	var got []string
	for _, d := range h.Deliveries("all") {
		var body struct {
			Type, Timestamp string
			Data            struct {
				Job, State string
				Error      *struct{ Message, Step string }
			}
		}
		if err := json.Unmarshal(d.Body, &body); err != nil || body.Type != d.Event || body.Timestamp != webhooks.Stamp(h.Now) {
			t.Fatalf("%s: %v", d.Body, err)
		}
		got = append(got, fmt.Sprint(body.Type, " ", body.Data.State, " ", body.Data.Job == d.Job.String(), " ", body.Data.Error))
	}
	want := []string{"job.success SUCCESS true <nil>", "task.dead DEAD true &{no s0}", "job.failure FAILURE true &{no s0}"}
	for i := range want {
		if i >= len(got) || !strings.HasPrefix(got[i], want[i][:12]) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	if n := len(h.Deliveries("bad")); n != 1 {
		t.Fatalf("the endpoint for failures has %d deliveries", n)
	}
	h.Replay(1)
}

func TestReportDelivery_IsTriedForThreeDaysAndThenGivenUp(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e")))
	h.Accepted(h.Apply(fsmtest.ChangeHook(fsmtest.EndpointName("default", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)))
	start, last := h.Now, int64(0)
	for n := 1; ; n++ {
		d := h.Deliveries("e")[0]
		if d.State == webhooks.DeliveryFailed {
			if h.Now != start+webhooks.GiveUpMS || n < 9 {
				t.Fatalf("given up after %d attempts and %d ms", n-1, h.Now-start)
			}
			break
		}
		if wait := d.DueMS - h.Now; n > 1 && wait < last {
			t.Fatalf("wait %d is %d ms, the one before %d", n, wait, last)
		} else if n < 8 {
			last = wait
		} else {
			last = 0
		}
		h.Now = d.DueMS
		h.Accepted(h.Apply(fsmtest.ReportOf(d, 500, 0)))
	}
	d := h.Deliveries("e")[0]
	if r := h.Apply(fsmtest.ReportOf(d, 200, 0)); r.Answers[0].Refusal == nil || r.Answers[0].Refusal.Code != refusal.CodeStale {
		t.Fatal("a report of a delivery that is over was taken")
	}
	h.Accepted(h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: "e"}}}))
	if d := h.Deliveries("e")[0]; d.State != webhooks.DeliveryPending || d.DueMS != h.Now {
		t.Fatalf("after the replay %+v", d)
	}
	h.Replay(1)
}

func TestReportDelivery_RetryAfterHoldsTheEndpoint(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e")))
	test := fsmtest.ChangeHook(fsmtest.EndpointName("default", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)
	h.Accepted(h.Apply(test, test))
	h.Accepted(h.Apply(fsmtest.ReportOf(h.Deliveries("e")[0], 429, 600_000)))
	v := h.M.View()
	defer v.Close()
	all, err := v.Endpoints("default")
	if err != nil || all[0].NotBeforeMS != h.Now+600_000 || h.Deliveries("e")[0].DueMS != h.Now+600_000 {
		t.Fatalf("%+v, %v", all[0], err)
	}
}

func TestReportDelivery_GoneDisablesTheEndpoint(t *testing.T) {
	h := fsmtest.NewHarness(t)
	name := fsmtest.EndpointName("default", "e")
	test := fsmtest.ChangeHook(name, fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e"), test, test))
	h.Accepted(h.Apply(fsmtest.ReportOf(h.Deliveries("e")[0], 410, 0)))
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if n := len(h.Deliveries("e")); n != 2 {
		t.Fatalf("a disabled endpoint got a delivery: %d", n)
	}
	if r := h.Apply(test); r.Answers[0].Refusal == nil {
		t.Fatal("a disabled endpoint was tested")
	}
	h.Accepted(h.Apply(fsmtest.ChangeHook(name, fsmpb.WebhookChange_WEBHOOK_CHANGE_RESUME), test))
	h.Replay(1)
}

func TestDelivery_ListsAreBounded(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e")))
	test := fsmtest.ChangeHook(fsmtest.EndpointName("default", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)
	for range 3 {
		h.Accepted(h.Apply(slices.Repeat([]*fsmpb.Command{test}, 500)...))
		var reports []*fsmpb.Command
		for _, d := range h.Deliveries("e") {
			if d.State == webhooks.DeliveryPending {
				reports = append(reports, fsmtest.ReportOf(d, 204, 0))
			}
		}
		h.Accepted(h.Apply(reports...))
	}
	if n := len(h.Deliveries("e")); n != webhooks.EndedMax {
		t.Fatalf("%d deliveries are kept", n)
	}
	h.Replay(1)
}

// A receiver that stays down fills its own endpoint's backlog, not the whole cluster.
func TestDelivery_PendingOnesAreBounded(t *testing.T) {
	testrun.Slow(t)
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e")))
	test := fsmtest.ChangeHook(fsmtest.EndpointName("default", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)
	for range webhooks.PendingMax / 5000 {
		h.Accepted(h.Apply(slices.Repeat([]*fsmpb.Command{test}, 5000)...))
	}
	if r := h.Apply(test).Answers[0].Refusal; r == nil || r.Code != refusal.CodeTooLarge {
		t.Fatalf("a delivery above the bound was answered %v", r)
	}
	if n := h.Endpoint("e").Dropped; n != 1 {
		t.Errorf("%d events were dropped", n)
	}
}

func TestSetWebhook_SecretsRotate(t *testing.T) {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Chain(t, 1)
	if r := h.Apply(fsmtest.SetSource("s", g)); r.Answers[0].Refusal == nil {
		t.Fatal("a source without a secret was made")
	}
	secrets := func() (words []string) {
		v := h.M.View()
		defer v.Close()
		s, err := v.Source("default", "s")
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range s.Secrets {
			for _, w := range []string{"one", "two", "three"} {
				if string(b) == string(fsmtest.SecretOf(w)) {
					words = append(words, w)
				}
			}
		}
		return words
	}
	rotate := func(w string) *fsmpb.Command {
		c := fsmtest.SetSource("s", g, w)
		c.GetSetWebhook().Rotate = true
		return c
	}
	for _, step := range []struct {
		c    *fsmpb.Command
		want string
	}{
		{fsmtest.SetSource("s", g, "one"), "[one]"}, {fsmtest.SetSource("s", g), "[one]"}, {rotate("two"), "[two one]"},
		{rotate("three"), "[three two]"}, {fsmtest.SetSource("s", g, "three"), "[three]"},
	} {
		h.Accepted(h.Apply(step.c))
		if got := fmt.Sprint(secrets()); got != step.want {
			t.Fatalf("secrets %s, want %s", got, step.want)
		}
	}
	if strings.Contains(h.M.Dump(), string(fsmtest.SecretOf("three"))) {
		t.Fatal("the dump has a secret")
	}
}

func TestDeliveryID_ComesBack(t *testing.T) {
	for _, cluster := range []string{"", "00112233445566778899aabbccddeeff"} {
		want := record.DeliveryRef{Endpoint: 12, Seq: 1 << 40}
		if got, ok := webhooks.ParseDeliveryID(webhooks.DeliveryID(cluster, want)); !ok || got != want {
			t.Errorf("%s came back as %+v", webhooks.DeliveryID(cluster, want), got)
		}
	}
	for _, bad := range []string{"", "msg_", "msg_00000000_1", "msg_00000000_1_2x", "msg_00000000_01_2", "msg_000000000_1_2"} {
		if _, ok := webhooks.ParseDeliveryID(bad); ok {
			t.Errorf("%q was read", bad)
		}
	}
}

// Replays leave gaps in the list of ended deliveries. No code may iterate over a gap.
func TestReplayDelivery_GapsAreNotWalked(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetEndpoint("e")))
	fail := func(job string) {
		h.Apply(fsmtest.Submit(job, fsmtest.Chain(t, 1), `1`))
		h.Apply(fsmtest.Cancel(fsmtest.JobID(job)))
		for _, d := range h.Deliveries("e") {
			if d.State == webhooks.DeliveryPending {
				h.Now += webhooks.GiveUpMS
				h.Apply(fsmtest.ReportOf(d, 500, 0))
			}
		}
	}
	fail("a")
	webhooks.SkipPlaces(h.M.Machine, "e", 1<<40) // simulates that many replays
	fail("b")
	r := h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: "e"}}})
	if n := r.Answers[0].Count; n != 2 {
		t.Fatalf("%d were replayed, want 2", n)
	}
}

// A message becomes one signal, which reaches the job that waits for its subject.
func TestReceiveWebhook_AMessageIsOneSignal(t *testing.T) {
	h := fsmtest.NewHarness(t)
	source := fsmtest.SetSource("s", fsmtest.Chain(t, 1), "one")
	what := source.GetSetWebhook().Source
	what.Graph, what.Signal, what.About = nil, "go", "/data/order"
	h.Refused(source, refusal.CodeInvalid) // the cluster version does not support signals yet
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Accepted(h.Apply(fsmtest.SetSource("s", fsmtest.Chain(t, 1), "one")))
	message := func(id, doc string) *fsmpb.Command {
		c := fsmtest.Receive("s", id, "x")
		c.GetReceiveWebhook().Input, c.GetReceiveWebhook().Bare = fsmtest.Inline(doc), true
		return c
	}
	h.Refused(message("m0", `{"data":{"order":7}}`), refusal.CodeWebhookPaused) // the source still creates jobs
	h.Accepted(h.Apply(source, source))
	h.Refused(fsmtest.Receive("s", "m0", "x"), refusal.CodeWebhookPaused)
	h.Refused(message("m0", `{"data":{}}`), refusal.CodeInvalid)
	h.Accepted(h.Apply(fsmtest.Submit("a", fsmtest.Listening(t), `[7]`)))
	r := h.Accepted(h.Apply(message("m1", `{"data":{"order":7}}`), message("m1", `{"data":{"order":7}}`), message("m2", `{"data":{"order":"8"}}`)))
	if a := r.Answers; a[0].Job != fsmtest.JobID("a") || a[0].Existing || !a[1].Existing || !a[2].Job.IsZero() {
		t.Errorf("answers %+v", a)
	}
	if s := h.Job(fsmtest.JobID("a")).Steps[0].State; s != record.TaskSuccess {
		t.Errorf("the step that waited is %s", s)
	}
	h.Accepted(h.Apply(fsmtest.SetSource("s", fsmtest.Chain(t, 1)), source)) // switch to jobs, and back to signals
	h.Accepted(h.Apply(fsmtest.ChangeHook(source.GetSetWebhook().Name, fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE)))
	h.Reopen()
	h.Replay(2)
}
