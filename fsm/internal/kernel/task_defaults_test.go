package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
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
	h.Apply(kernel.FinishUpgrade(meta.Version4))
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
	h.Apply(kernel.FinishUpgrade(meta.Version), &fsmpb.Command{Kind: &fsmpb.Command_Announce{Announce: late}})
	if !dies("after") {
		t.Error("the task was retried, although it declares one attempt")
	}
}

func TestDefaults_ApplyToTheJobsOfWebhooks(t *testing.T) {
	h := atLatestVersion(t)
	h.Accepted(h.Apply(fsmtest.SetSource("s", oneTask(t, "t", dag.Options{}), "secret")))
	h.Accepted(h.Apply(declaring("w", "mail",
		`{"queue":"mail","timeout_ms":6000,"job_timeout_ms":500,"retry":{"max_attempts":1}}`, false)))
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
