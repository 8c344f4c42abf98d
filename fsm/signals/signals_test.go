package signals_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

var job = fsmtest.JobID("a")

// start submits a job that waits for signals.
func start(t *testing.T, input string) (*fsmtest.Harness, *kernel.Result) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 9, "t"))
	return h, h.Apply(fsmtest.Submit("a", fsmtest.Listening(t), input))
}

func states(h *fsmtest.Harness) string {
	var all []string
	for _, s := range h.Job(job).Steps {
		all = append(all, s.State.String())
	}
	return strings.Join(all, " ")
}

func want(t *testing.T, h *fsmtest.Harness, wanted string) {
	t.Helper()
	if got := states(h); got != wanted {
		t.Errorf("steps are %s, want %s", got, wanted)
	}
}

func TestSignal_IsDeliveredToAWaitingStepOrBuffered(t *testing.T) {
	h, _ := start(t, `[1]`)
	want(t, h, "WAITING BLOCKED BLOCKED")
	r := h.Apply(fsmtest.Signal(job, "", "k", `"yes"`), fsmtest.Signal(job, "", "k", `"again"`), fsmtest.Signal(job, "", "", `"early"`))
	if !r.Answers[1].Existing || r.Answers[0].Existing {
		t.Errorf("answers %+v", r.Answers)
	}
	want(t, h, "SUCCESS STARTED BLOCKED")
	if in := h.Input(r.Grants[0]); in != `{"value":"yes","key":"k","at":"1970-01-01T00:16:40.000Z"}` {
		t.Errorf("the next step gets %s", in)
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Now += 10
	h.Apply()
	if out := h.Result(job); !strings.Contains(out, `"c":{"value":"early"`) {
		t.Errorf("the job returns %s", out)
	}
	h.Refused(fsmtest.Signal(job, "", "", `1`), kernel.CodeConflict)
	h.Refused(fsmtest.Signal(fsmtest.JobID("b"), "", "", `1`), kernel.CodeNotFound)
	h.Replay(100)
}

func TestSignal_FindsItsJobByASubject(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version))
	if r := h.Apply(fsmtest.Signal(record.JobID{}, "7", "", `"early"`)); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	h.Apply(fsmtest.Submit("b", fsmtest.Listening(t), `[8]`), fsmtest.Submit("a", fsmtest.Listening(t), `[7]`))
	want(t, h, "SUCCESS PENDING BLOCKED")
	if a := h.Apply(fsmtest.Signal(record.JobID{}, "8", "", `1`)).Answers[0]; a.Job != fsmtest.JobID("b") {
		t.Errorf("the signal went to %s", a.Job)
	}
	h.Apply(fsmtest.Signal(record.JobID{}, "9", "", `1`))
	h.Now += 8 * 24 * 3_600_000
	h.Apply() // the signal expires; the invariant check verifies that its timer is gone too
	h.Replay(100)
}

func TestSignal_ThatDoesNotCome(t *testing.T) {
	h, _ := start(t, `[1]`)
	h.Now += 2000
	r := h.Apply()
	want(t, h, "SUCCESS STARTED BLOCKED")
	if in := h.Input(r.Grants[0]); !strings.Contains(in, `"timed_out":true`) {
		t.Errorf("the next step gets %s", in)
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Now += 10
	h.Apply()
	want(t, h, "SUCCESS SUCCESS WAITING")
	h.Now += 1000
	h.Apply()
	want(t, h, "SUCCESS SUCCESS DEAD")
	if j := h.Job(job); j.State != record.JobFailure || j.Error.Err.Type != "fanfold.SignalTimeout" {
		t.Errorf("job is %s: %+v", j.State, j.Error)
	}
	h.Apply(fsmtest.Retry(job))
	want(t, h, "SUCCESS SUCCESS WAITING")
	h.Apply(fsmtest.Cancel(job))
	want(t, h, "SUCCESS SUCCESS CANCELED")
	h.Replay(100)
}

func TestSignal_RefusesWhatMakesNoSense(t *testing.T) {
	h, _ := start(t, `[1]`)
	change := func(f func(c *fsmpb.SendSignal)) *fsmpb.Command {
		c := fsmtest.Signal(job, "", "", `1`)
		f(c.GetSendSignal())
		return c
	}
	for _, c := range []*fsmpb.Command{
		change(func(c *fsmpb.SendSignal) { c.Subject = "1" }),
		change(func(c *fsmpb.SendSignal) { c.Job = nil }),
		change(func(c *fsmpb.SendSignal) { c.Name = "a b" }),
		change(func(c *fsmpb.SendSignal) { c.Value = []byte(`{`) }),
		change(func(c *fsmpb.SendSignal) { c.Job, c.Unique = nil, "u" }),
		change(func(c *fsmpb.SendSignal) { c.Key = "a\n" }),
	} {
		h.Refused(c, kernel.CodeInvalid)
	}
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Value = []byte(`"` + strings.Repeat("x", kernel.InlineMax) + `"`) }), kernel.CodeTooLarge)
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Name = "other" }), kernel.CodeConflict)
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Namespace = "elsewhere" }), kernel.CodeNotFound)
	early := fsmtest.Signal(record.JobID{}, "2", "", `1`)
	for range 1000 {
		h.Apply(early)
	}
	h.Refused(early, kernel.CodeTooLarge)
}

func TestLink_AnswersOnce(t *testing.T) {
	h, _ := start(t, `[1]`)
	until := h.Wall() + 1500
	h.Apply(fsmtest.Link(job, "s", until), fsmtest.Link(job, "late", until))
	h.Refused(fsmtest.UseLink(job, "other", 1), kernel.CodeNotFound)
	h.Refused(fsmtest.UseLink(job, "s", 3), kernel.CodeInvalid)
	r := h.Apply(fsmtest.UseLink(job, "s", 2))
	want(t, h, "SUCCESS STARTED BLOCKED")
	if in := h.Input(r.Grants[0]); !strings.HasPrefix(in, `{"value":2,"by":"ann","at":`) {
		t.Errorf("the next step gets %s", in)
	}
	h.Existing(fsmtest.UseLink(job, "s", 2), "a")
	h.Refused(fsmtest.UseLink(job, "s", 1), kernel.CodeConflict)
	h.Now += 1500
	h.Refused(fsmtest.UseLink(job, "late", 1), kernel.CodeConflict)
	h.Apply(fsmtest.Cancel(job)) // the invariant check verifies that the links are deleted
	h.Refused(fsmtest.UseLink(job, "s", 2), kernel.CodeNotFound)
	h.Refused(fsmtest.Link(job, "new", until+9000), kernel.CodeConflict)
	h.Replay(100)
}

func TestLink_ThereAreOnlySoMany(t *testing.T) {
	h, _ := start(t, `[1]`)
	for i := range 100 {
		h.Apply(fsmtest.Link(job, fmt.Sprint(i), h.Wall()+1000+int64(i/99*1000)))
	}
	more := fsmtest.Link(job, "more", h.Wall()+3000)
	h.Refused(more, kernel.CodeTooLarge)
	h.Now += 1000 // all but one have expired, which makes room
	for i := range 99 {
		if r := h.Apply(fsmtest.Link(job, fmt.Sprint("again", i), h.Wall()+3000)); r.Answers[0].Refusal != nil {
			t.Fatal(i, r.Answers[0].Refusal)
		}
	}
	h.Refused(more, kernel.CodeTooLarge)
	h.Replay(1000)
}

func TestSignal_FindsItsJobByItsKeys(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version))
	submit := fsmtest.Submit("a", fsmtest.Listening(t), `[1]`)
	submit.GetSubmitJob().Key = "mine"
	h.Apply(submit)
	c := fsmtest.Signal(record.JobID{}, "", "", `1`)
	c.GetSendSignal().JobKey = "mine"
	if a := h.Apply(c).Answers[0]; a.Job != job {
		t.Errorf("%+v", a)
	}
	want(t, h, "SUCCESS PENDING BLOCKED")
}

// The first signal starts the job, the next one goes to that job, and a repetition changes nothing.
func TestSignal_StartsItsJob(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 9, "t"))
	send := func(id, key, unique, value string) *fsmpb.Command {
		submit := fsmtest.Submit(id, fsmtest.Listening(t), `[1]`).GetSubmitJob()
		if unique != "" {
			submit.Options, _ = proto.Marshal(&fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: unique}})
		}
		return &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: &fsmpb.SendSignal{
			Namespace: submit.Namespace, Name: "go", Value: []byte(value), Key: key, Start: submit}}}
	}
	r := h.Apply(send("a", "k1", "cart", `"one"`), send("b", "k1", "cart", `"one"`), send("c", "k2", "cart", `"two"`))
	for i, existing := range []bool{false, true, true} {
		if a := r.Answers[i]; a.Refusal != nil || a.Job != job || a.Existing != existing {
			t.Errorf("signal %d: %+v", i, a)
		}
	}
	want(t, h, "SUCCESS STARTED BLOCKED")
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Now += 10
	h.Apply()
	if out := h.Result(job); !strings.Contains(out, `"value":"one"`) || !strings.Contains(out, `"value":"two"`) {
		t.Errorf("the job returns %s", out)
	}
	h.Existing(send("d", "k2", "cart", `"two"`), "a")
	if r := h.Apply(send("e", "k3", "cart", `"three"`)); r.Answers[0].Existing || r.Answers[0].Job != fsmtest.JobID("e") {
		t.Errorf("no job runs, and the signal starts none: %+v", r.Answers[0])
	}
	deaf := send("f", "", "", `1`)
	deaf.GetSendSignal().Name = "other"
	h.Refused(deaf, kernel.CodeConflict)
	h.Replay(100)
}
