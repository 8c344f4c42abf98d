package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// declaring returns the command that opens a session for task t on one queue, and announces task
// defaults unless they are empty.
func declaring(name, queue, defaults string, scoped bool) *fsmpb.Command {
	open := fsmtest.OpenWorker(name, 100, "t")
	o := open.GetOpenSession()
	o.Queues[0].Queue = queue
	if defaults != "" {
		o.Announce = &fsmpb.Announce{Scoped: scoped, Defaults: []*fsmpb.TaskDefaults{{Task: "t", Options: []byte(defaults)}}}
	}
	return open
}

func TestDefaults_FollowTheLatestAnnouncement(t *testing.T) {
	h := atLatestVersion(t)
	for _, c := range []struct {
		worker, serves, defaults string
		scoped                   bool
		queue                    string
		timeoutMS                int64
	}{
		{"does not serve it", "default", `{"queue":"mail","timeout_ms":5}`, false, "default", 5},
		{"serves it", "mail", `{"queue":"mail","timeout_ms":6}`, false, "mail", 6},
		{"another has served it", "default", `{"queue":"mail","timeout_ms":7}`, false, "mail", 7},
		{"announces nothing", "default", ``, false, "mail", 7},
		{"scoped elsewhere", "mine", `{"queue":"mine"}`, true, "mail", 7},
		{"clears", "default", `{}`, false, "default", 0},
	} {
		h.Apply(declaring(c.worker, c.serves, c.defaults, c.scoped))
		h.Reopen()
		g := h.Apply(fsmtest.Submit(c.worker, oneTask(t, "t", dag.Options{}), `1`)).Grants
		if len(g) != 1 || g[0].Queue != c.queue || g[0].TimeoutMS != c.timeoutMS {
			t.Errorf("%s: %+v, want queue %s and timeout %d", c.worker, g, c.queue, c.timeoutMS)
		}
	}
	if r := h.Apply(declaring("bad", "default", `{"timeout_ms":-1}`, false)); r.Answers[0].Refusal == nil {
		t.Error("invalid defaults were accepted")
	}
	h.Replay(3)
}

func TestDefaults_WaitForTheUpgrade(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version4))
	open := declaring("w", "default", `{"retry":{"max_attempts":1}}`, false)
	late := open.GetOpenSession().Announce
	late.Session = h.Apply(open).Answers[0].Session
	dies := func(job string) bool {
		g := h.Apply(fsmtest.Submit(job, oneTask(t, "t", dag.Options{}), `1`)).Grants[0]
		return h.Apply(fsmtest.Failure(g, "no", false)).Answers[0].State == record.JobFailure
	}
	if dies("before") {
		t.Error("defaults apply at version 4")
	}
	h.Apply(kernel.FinishUpgrade(kernel.Version), &fsmpb.Command{Kind: &fsmpb.Command_Announce{Announce: late}})
	if !dies("after") {
		t.Error("the task was retried, although it declares one attempt")
	}
}

func TestSubmitJob_RepeatSurvivesADeploy(t *testing.T) {
	before, after := oneTask(t, "t", dag.Options{TimeoutMS: 10_000}), oneTask(t, "t", dag.Options{TimeoutMS: 20_000})
	keyed := func(job string, g *dag.Graph, input string) *fsmpb.Command {
		c := fsmtest.Submit(job, g, input)
		c.GetSubmitJob().Key = "k"
		return c
	}
	for _, storedAt := range []uint32{kernel.Version4, kernel.Version} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(storedAt))
		h.Apply(keyed("a", before, `1`))
		h.Apply(kernel.FinishUpgrade(kernel.Version))
		check := func(what string, c *fsmpb.Command, same bool) {
			t.Helper()
			a := h.Apply(c).Answers[0]
			if same && (!a.Existing || a.Job != fsmtest.JobID("a")) || !same && (a.Refusal == nil || a.Refusal.Code != kernel.CodeConflict) {
				t.Errorf("stored at version %d, %s: %+v", storedAt, what, a)
			}
		}
		check("ID", fsmtest.Submit("a", after, `1`), true)
		check("key", keyed("b", after, `1`), true)
		check("ID, other input", fsmtest.Submit("a", after, `2`), false)
		check("key, other input", keyed("b", after, `2`), false)
		check("ID, other workflow", fsmtest.Submit("a", oneTask(t, "u", dag.Options{}), `1`), false)
		check("key, other workflow", keyed("b", oneTask(t, "u", dag.Options{}), `1`), false)
		h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Purge(fsmtest.JobID("a")))
		check("key of a purged job", keyed("b", before, `1`), true)
		check("key of a purged job, after the deploy", keyed("b", after, `1`), storedAt == kernel.Version)
	}
}

func TestSubmitJob_RepeatSurvivesContinueAsNew(t *testing.T) {
	g, err := dag.Decode([]byte(`{"v":1,"name":"loop","steps":[{"name":"t","kind":"task","task":"t","input":{"op":"input"}}],` +
		`"output":{"op":"step","step":"t"},"again":{"input":{"op":"step","step":"t"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	h := atLatestVersion(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("a", g, `1`))
	for _, next := range []string{`2`, `3`} {
		h.Apply(fsmtest.Complete(r.Grants[0], next))
		h.Now += 1000
		r = h.Apply()
	}
	h.Reopen()
	a := h.Apply(fsmtest.Submit("a", g, `1`), fsmtest.Submit("a", g, `3`)).Answers
	if !a[0].Existing || a[1].Refusal == nil {
		t.Errorf("the first input: %+v; the current one: %+v", a[0], a[1])
	}
}

func TestDefaults_ApplyToTheJobsOfWebhooks(t *testing.T) {
	h := atLatestVersion(t)
	h.Accepted(h.Apply(fsmtest.SetSource("s", oneTask(t, "t", dag.Options{}), "secret")))
	h.Accepted(h.Apply(declaring("w", "mail", `{"queue":"mail","timeout_ms":6000,"job_timeout_ms":500,"retry":{"max_attempts":1}}`, false)))
	grants := h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "fails"), fsmtest.Receive("s", "m2", "hangs"))).Grants
	if len(grants) != 2 || grants[0].Queue != "mail" || grants[0].TimeoutMS != 6000 {
		t.Fatalf("grants %+v, want two in queue mail with a timeout of 6 s", grants)
	}
	if state := h.Apply(fsmtest.Failure(grants[0], "no", false)).Answers[0].State; state != record.JobFailure {
		t.Errorf("the job is %v after its only attempt", state)
	}
	h.Now += 501
	if ended := h.Apply().Finished; len(ended) != 1 || ended[0].Job != fsmtest.JobID("hangs") {
		t.Errorf("after the declared job timeout, these jobs ended: %+v", ended)
	}
}
