package featuretest

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const dayMS = 24 * 3_600_000

func asRequest(key string, c *fsmpb.Command) *fsmpb.Command {
	c.GetSendSignal().Request = true
	return keyedSignal(key, c)
}

// call sends a request with the signal "go" and returns its ID.
func (s *signalScenario) call(to record.JobID, key string, value any) record.KeyHash {
	s.t.Helper()
	return s.do(asRequest(key, send(to, "go", value))).Answers[0].Request
}

// replying adds a reply to the report of a result.
func replying(c *fsmpb.Command, id record.KeyHash, value string) *fsmpb.Command {
	c.GetCompleteTask().Replies = append(c.GetCompleteTask().Replies, &fsmpb.Reply{Request: id[:], Value: []byte(value)})
	return c
}

// outcome checks the state of a request, and that its value or reason contains text.
func (s *signalScenario) outcome(id record.KeyHash, state, text string) {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	got, says := "unknown", ""
	if r, err := v.Request("default", id); err == nil {
		got, says = r.State.String(), string(r.Value)+r.Reason
	}
	if got != state || !strings.Contains(says, text) {
		s.t.Fatalf("the request is %s with %q, want %s with %q", got, says, state, text)
	}
}

// server handles one request in each run, and continues as new while its handler returns true.
func server(t *testing.T) *dag.Graph { return graph(t, true, "h", await("go"), task("h", "@go")) }

func TestRequest_EachCallerGetsItsOwnReply(t *testing.T) {
	s, job := newSignalScenario(t, meta.Version), fsmtest.JobID("a")
	s.do(fsmtest.Submit("a", server(t), "0"))
	ids := []record.KeyHash{s.call(job, "k1", 1), s.call(job, "k2", 2), s.call(job, "k3", 3)}
	for n, id := range ids {
		s.outcome(id, "PENDING", "")
		if a := s.do(asRequest(fmt.Sprint("k", n+1), send(job, "go", n+1))).Answers[0]; !a.Existing || a.Request != id {
			t.Fatalf("a repetition is answered with %+v", a)
		}
		r := s.do(replying(fsmtest.Complete(s.next(fmt.Sprint(n+1)), "true"), id, fmt.Sprint(10*(n+1))))
		if !slices.Equal(r.Concluded, []record.JobID{record.JobID(id)}) {
			t.Fatalf("the entry wakes the callers of %v", r.Concluded)
		}
	}
	s.next()
	s.do(fsmtest.Cancel(job), fsmtest.Purge(job))
	for n, id := range ids {
		s.outcome(id, "REPLIED", fmt.Sprint(10*(n+1)))
	}
	if id := s.call(job, "k1", 1); id != ids[0] {
		t.Fatal("a repetition after the purge is another request")
	}
	s.wait(dayMS)
	s.outcome(ids[0], "unknown", "")
	s.Replay(3)
	s.CheckColdReplica()
}

func TestRequest_TheStepSeesItsID(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", graph(t, false, "go", await("go")), "0"))
	id := s.call(fsmtest.JobID("a"), "~generated", 7)
	if got, want := s.Result(fsmtest.JobID("a")), `{"value":7,"request":"`+hex.EncodeToString(id[:])+`","at":`; !strings.HasPrefix(got, want) {
		t.Fatalf("the result is %s, want %s...", got, want)
	}
	s.outcome(id, "UNANSWERED", "ended as SUCCESS without replying")
}

func TestRequest_AReplyCommitsWithItsResult(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", graph(t, false, "i", await("go"), task("h", "@go"), task("i", "$h")), "0"))
	id := s.call(fsmtest.JobID("a"), "k", 1)
	stale := s.next("1")
	s.do(fsmtest.Release(stale))
	s.rejected(replying(fsmtest.Complete(stale, "2"), id, `"stale"`), refusal.CodeStale, "")
	g := s.next("1")
	s.rejected(replying(fsmtest.Complete(g, "2"), id, `{`), refusal.CodeInvalid, "JSON")
	s.rejected(replying(fsmtest.Complete(g, "2"), id, `"`+strings.Repeat("x", job.MaxInline)+`"`), refusal.CodeTooLarge, "bytes in total")
	s.outcome(id, "PENDING", "")
	rejection := fsmtest.Complete(g, "2")
	rejection.GetCompleteTask().Replies = []*fsmpb.Reply{{Request: id[:], Rejection: &fsmpb.Error{Message: "too much"}}}
	s.do(rejection)
	s.do(replying(fsmtest.Complete(s.next("2"), "3"), id, `"second"`))
	s.outcome(id, "REJECTED", "too much")
	s.expect(fsmtest.JobID("a"), record.JobSuccess, 0)
}

func TestRequest_OnlyTheConsumerAndItsChildrenReply(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := fsmtest.Build(t, "parent", func(b *dag.Builder) {
		asked := b.Signal("go", dag.Step{Task: "go", Input: dag.Input()})
		b.Output(b.Job("child", fsmtest.OneStep(t, dag.Options{}), dag.Step{Input: dag.Pick(asked, "/value")}))
	})
	s.do(fsmtest.Submit("a", g, "0"), fsmtest.Submit("other", fsmtest.OneStep(t, dag.Options{}), "9"))
	id := s.call(fsmtest.JobID("a"), "k", 1)
	s.do(replying(fsmtest.Complete(s.next("9", "1"), "0"), id, `"stranger"`))
	s.outcome(id, "PENDING", "")
	s.do(replying(fsmtest.Complete(s.next("1"), "0"), id, `"child"`))
	s.outcome(id, "REPLIED", "child")
}

func TestRequest_NoCallerWaitsForAnEndedRun(t *testing.T) {
	s, job := newSignalScenario(t, meta.Version), fsmtest.JobID("a")
	s.do(fsmtest.Submit("a", server(t), "0"))
	forgotten, failing := s.call(job, "k1", 1), s.call(job, "k2", 2)
	s.do(send(job, "go", 3))
	buffered := s.call(job, "k4", 4)
	s.handle("1", "true")
	s.outcome(forgotten, "UNANSWERED", "continued as new without replying")
	s.do(fsmtest.Failure(s.next("2"), "no", true))
	s.outcome(failing, "UNANSWERED", "ended as FAILURE")
	s.outcome(buffered, "DROPPED", "before a step consumed")
	s.expect(job, record.JobFailure, 1)
	s.rejected(asRequest("k5", send(job, "go", 5)), refusal.CodeConflict, "has ended")

	// The retry finishes the request that it had consumed, and never sees the dropped one.
	s.do(fsmtest.Retry(job))
	s.do(replying(fsmtest.Complete(s.next("2"), "true"), failing, `"late"`))
	s.outcome(failing, "REPLIED", "late")
	s.handle("3", "true")
	s.wait(1000)
	s.next()
	if n := s.Count(record.TagRequest); n != 3 {
		t.Fatalf("%d requests are stored, want 3: the rejected one must leave nothing", n)
	}
	s.CheckColdReplica()
}

func TestRequest_TheNextJobOfAnEntityAnswers(t *testing.T) {
	s, g := newSignalScenario(t, meta.Version), graph(t, false, "h", await("go"), task("h", "@go"))
	startListening := func(n int) txn.Answer {
		return s.do(asRequest(fmt.Sprint("k", n), withSignal(fsmtest.Submit(fmt.Sprint("job", n), g, "0"), "entity", n))).Answers[0]
	}
	ids := []record.KeyHash{startListening(0).Request, startListening(1).Request, startListening(2).Request}
	for n, id := range ids {
		s.outcome(id, "PENDING", "")
		s.do(replying(fsmtest.Complete(s.next(fmt.Sprint(n)), "0"), id, fmt.Sprintf(`"reply %d"`, n)))
		s.outcome(id, "REPLIED", fmt.Sprint("reply ", n))
	}
	if a := startListening(1); !a.Existing || a.Request != ids[1] {
		t.Fatalf("a repetition after the last job is answered with %+v", a)
	}
	s.next()
}

func TestRequest_ALostRaceReturnsItToTheBuffer(t *testing.T) {
	s, job := newSignalScenario(t, meta.Version), fsmtest.JobID("a")
	s.do(fsmtest.Submit("a", graph(t, true, "z",
		await("go"), task("h", "@go"), task("other", input), raceStep("r", "", "$h", "$other"), task("z", winner("r"))), "0"))
	id := s.call(job, "k", 1)
	s.do(fsmtest.Complete(s.next("0", "1"), "5"))
	s.Apply(fsmtest.Release(s.next("1", "5")))
	s.handle("5", "true")
	s.wait(1000)
	s.outcome(id, "PENDING", "")
	i := slices.IndexFunc(s.running, func(g txn.Grant) bool { return g.Step == "h" })
	s.do(replying(fsmtest.Complete(s.running[i], "6"), id, `"second run"`))
	s.outcome(id, "REPLIED", "second run")
}

func TestRequest_ForASubject(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	early := s.do(asRequest("k", sendAbout("7", "go", 1))).Answers[0].Request
	lost := s.do(asRequest("k", sendAbout("8", "go", 2))).Answers[0].Request
	s.do(fsmtest.Submit("a", graph(t, false, "h", await("go", `"options":{"subject":"/0"}`), task("h", "@go")), "[7]"))
	s.do(replying(fsmtest.Complete(s.next("1"), "0"), early, `"found"`))
	s.outcome(early, "REPLIED", "found")
	s.wait(7 * dayMS)
	s.outcome(lost, "DROPPED", "a week passed")
}

func TestRequest_DeletingTheNamespaceLeavesNothing(t *testing.T) {
	s, job := newSignalScenario(t, meta.Version), fsmtest.JobID("a")
	s.do(fsmtest.Submit("a", server(t), "0"), asRequest("k", sendAbout("8", "go", 2)))
	s.call(job, "k1", 1)
	s.call(job, "k2", 2)
	s.do(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}})
	for range 10 {
		s.wait(1)
	}
	if n := s.Count(record.TagRequest); n != 0 {
		t.Fatalf("%d requests are left", n)
	}
}

// An older binary ignores both fields, so this one must too.
func TestRequest_IsAPlainSignalBelowVersion6(t *testing.T) {
	s := newSignalScenario(t, meta.Version5)
	s.do(fsmtest.Submit("a", server(t), "0"))
	id := s.call(fsmtest.JobID("a"), "k", 1)
	s.do(replying(fsmtest.Complete(s.next("1"), "false"), id, "{"))
	if id != (record.KeyHash{}) || s.Count(record.TagRequest) != 0 {
		t.Fatal("a request was stored")
	}
}

func TestReplies_CountTowardTheQuotaUntilTheyArePurged(t *testing.T) {
	s, job := newSignalScenario(t, meta.Version), fsmtest.JobID("a")
	s.do(fsmtest.Submit("a", server(t), "0"),
		&fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{Name: "default", Bytes: new(uint64(2000))}}})
	ask := func(key string) record.KeyHash {
		id := s.call(job, key, 1)
		s.do(replying(fsmtest.Complete(s.next("1"), "true"), id, strings.Repeat("7", 1000)))
		return id
	}
	wantBytes := func(want uint64) {
		t.Helper()
		v := s.M.View()
		defer v.Close()
		n, _ := v.Namespace("default")
		stored, _ := v.Storage(t.Context(), "default")
		if n.Replies != want || n.Used.Bytes/1000 != want/1000 || stored["replies"]/1000 != want/1000 {
			t.Fatalf("the namespace has %+v and stores %v, want %d bytes of replies", n, stored, want)
		}
	}
	old := ask("old")
	s.wait(5000)
	young := ask("young")
	wantBytes(2000)
	s.Refused(fsmtest.Submit("b", server(t), "0"), refusal.CodeOverBudget)
	s.Refused(asRequest("third", send(job, "go", 1)), refusal.CodeOverBudget)
	s.call(job, "young", 1) // a repetition stores nothing

	for _, namespace := range []string{"other", "default"} {
		wantBytes(2000)
		s.do(&fsmpb.Command{Kind: &fsmpb.Command_PurgeReplies{PurgeReplies: &fsmpb.PurgeReplies{Namespace: namespace, MinAgeMs: 4000}}})
	}
	wantBytes(1000)
	s.call(job, "old", 1)
	s.outcome(old, "UNANSWERED", "purged")
	s.outcome(young, "REPLIED", "777")
	ask("third")
	s.wait(dayMS)
	wantBytes(0)
	s.CheckColdReplica()
}
