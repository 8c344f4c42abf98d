package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// startListening submits a job that waits for signals.
func startListening(t *testing.T, input string) (*fsmtest.Harness, *txn.Result) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
	return h, h.Apply(fsmtest.Submit("a", fsmtest.Listening(t), input))
}

func states(h *fsmtest.Harness) string {
	var all []string
	for _, s := range h.Job(jobA).Steps {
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
	h, _ := startListening(t, `[1]`)
	want(t, h, "WAITING BLOCKED BLOCKED")
	r := h.Apply(fsmtest.Signal(jobA, "", "k", `"yes"`), fsmtest.Signal(jobA, "", "k", `"again"`), fsmtest.Signal(jobA, "", "", `"early"`))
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
	if out := h.Result(jobA); !strings.Contains(out, `"c":{"value":"early"`) {
		t.Errorf("the job returns %s", out)
	}
	h.Refused(fsmtest.Signal(jobA, "", "", `1`), refusal.CodeConflict)
	h.Refused(fsmtest.Signal(fsmtest.JobID("b"), "", "", `1`), refusal.CodeNotFound)
	h.Replay(100)
}

func TestSignal_FindsItsJobByASubject(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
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
	h, _ := startListening(t, `[1]`)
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
	if j := h.Job(jobA); j.State != record.JobFailure || j.Error.Err.Type != "fanfold.SignalTimeout" {
		t.Errorf("job is %s: %+v", j.State, j.Error)
	}
	h.Apply(fsmtest.Retry(jobA))
	want(t, h, "SUCCESS SUCCESS WAITING")
	h.Apply(fsmtest.Cancel(jobA))
	want(t, h, "SUCCESS SUCCESS CANCELED")
	h.Replay(100)
}

func TestSignal_RefusesWhatMakesNoSense(t *testing.T) {
	testrun.Slow(t)
	h, _ := startListening(t, `[1]`)
	change := func(f func(c *fsmpb.SendSignal)) *fsmpb.Command {
		c := fsmtest.Signal(jobA, "", "", `1`)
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
		h.Refused(c, refusal.CodeInvalid)
	}
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Value = []byte(`"` + strings.Repeat("x", job.MaxInline) + `"`) }), refusal.CodeTooLarge)
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Name = "other" }), refusal.CodeConflict)
	h.Refused(change(func(c *fsmpb.SendSignal) { c.Namespace = "elsewhere" }), refusal.CodeNotFound)
	early := fsmtest.Signal(record.JobID{}, "2", "", `1`)
	for range 1000 {
		h.Apply(early)
	}
	h.Refused(early, refusal.CodeTooLarge)
}

func TestLink_AnswersOnce(t *testing.T) {
	h, _ := startListening(t, `[1]`)
	until := h.Wall() + 1500
	h.Apply(fsmtest.Link(jobA, "s", until), fsmtest.Link(jobA, "late", until))
	h.Refused(fsmtest.UseLink(jobA, "other", 1), refusal.CodeNotFound)
	h.Refused(fsmtest.UseLink(jobA, "s", 3), refusal.CodeInvalid)
	r := h.Apply(fsmtest.UseLink(jobA, "s", 2))
	want(t, h, "SUCCESS STARTED BLOCKED")
	if in := h.Input(r.Grants[0]); !strings.HasPrefix(in, `{"value":2,"by":"ann","at":`) {
		t.Errorf("the next step gets %s", in)
	}
	h.Existing(fsmtest.UseLink(jobA, "s", 2), "a")
	h.Refused(fsmtest.UseLink(jobA, "s", 1), refusal.CodeConflict)
	h.Now += 1500
	h.Refused(fsmtest.UseLink(jobA, "late", 1), refusal.CodeConflict)
	h.Apply(fsmtest.Cancel(jobA)) // the invariant check verifies that the links are deleted
	h.Refused(fsmtest.UseLink(jobA, "s", 2), refusal.CodeNotFound)
	h.Refused(fsmtest.Link(jobA, "new", until+9000), refusal.CodeConflict)
	h.Replay(100)
}

func TestLink_ThereAreOnlySoMany(t *testing.T) {
	h, _ := startListening(t, `[1]`)
	for i := range 100 {
		h.Apply(fsmtest.Link(jobA, fmt.Sprint(i), h.Wall()+1000+int64(i/99*1000)))
	}
	more := fsmtest.Link(jobA, "more", h.Wall()+3000)
	h.Refused(more, refusal.CodeTooLarge)
	h.Now += 1000 // all but one have expired, which makes room
	for i := range 99 {
		if r := h.Apply(fsmtest.Link(jobA, fmt.Sprint("again", i), h.Wall()+3000)); r.Answers[0].Refusal != nil {
			t.Fatal(i, r.Answers[0].Refusal)
		}
	}
	h.Refused(more, refusal.CodeTooLarge)
	h.Replay(1000)
}

func TestSignal_FindsItsJobByItsKeys(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	submit := fsmtest.Submit("a", fsmtest.Listening(t), `[1]`)
	submit.GetSubmitJob().Key = "mine"
	h.Apply(submit)
	c := fsmtest.Signal(record.JobID{}, "", "", `1`)
	c.GetSendSignal().JobKey = "mine"
	if a := h.Apply(c).Answers[0]; a.Job != jobA {
		t.Errorf("%+v", a)
	}
	want(t, h, "SUCCESS PENDING BLOCKED")
}

// The first signal starts the job, the next one goes to that job, and a repetition changes nothing.
func TestSignal_StartsItsJob(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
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
		if a := r.Answers[i]; a.Refusal != nil || a.Job != jobA || a.Existing != existing {
			t.Errorf("signal %d: %+v", i, a)
		}
	}
	want(t, h, "SUCCESS STARTED BLOCKED")
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Now += 10
	h.Apply()
	if out := h.Result(jobA); !strings.Contains(out, `"value":"one"`) || !strings.Contains(out, `"value":"two"`) {
		t.Errorf("the job returns %s", out)
	}
	h.Existing(send("d", "k2", "cart", `"two"`), "a")
	if r := h.Apply(send("e", "k3", "cart", `"three"`)); r.Answers[0].Existing || r.Answers[0].Job != fsmtest.JobID("e") {
		t.Errorf("no job runs, and the signal starts none: %+v", r.Answers[0])
	}
	deaf := send("f", "", "", `1`)
	deaf.GetSendSignal().Name = "other"
	h.Refused(deaf, refusal.CodeConflict)
	h.Replay(100)
}
