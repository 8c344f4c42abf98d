package kernel_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// visitor connects workers for the task t, and disconnects them again.
type visitor struct {
	*fsmtest.Harness
	n int
}

// connect opens a session on one queue. A worker without a scope has an unrestricted token.
func (v *visitor) connect(queue, defaults string, scope ...string) uint64 {
	v.n++
	c := declaring(fmt.Sprint("w", v.n), queue, defaults, false)
	o := c.GetOpenSession()
	if o.Announce == nil {
		o.Announce = new(fsmpb.Announce)
	}
	o.Announce.Scoped, o.Announce.Scope, o.Announce.By = scope != nil, scope, &fsmpb.Deed{Who: queue, Call: "SetTaskDefaults"}
	return v.Accepted(v.Apply(c)).Answers[0].Session
}

func (v *visitor) disconnect(session uint64) {
	v.Accepted(v.Apply(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: session}}}))
}

func (v *visitor) visit(queue, defaults string, scope ...string) {
	v.disconnect(v.connect(queue, defaults, scope...))
}

// outcome returns the queue and the timeout that a job gets if it names the given queue.
func (v *visitor) outcome(queue string) string {
	o, _ := v.M.Declarations().ForQueues("default")("t", queue)
	return fmt.Sprint(cmp.Or(queue, o.Queue, "default"), " ", o.TimeoutMS)
}

func TestScopedDefaults_ApplyOnlyInTheirQueues(t *testing.T) {
	v := &visitor{Harness: atLatestVersion(t)}
	v.connect("pay", "")
	v.connect("mail", `{"timeout_ms":5,"job_timeout_ms":1}`, "mail")
	v.connect("eu", `{"timeout_ms":7}`, "eu")
	v.Reopen()
	for queue, want := range map[string]int64{"pay": 0, "mail": 5, "eu": 7} {
		g := v.Apply(fsmtest.Submit(queue, oneTask(t, "t", dag.Options{Queue: queue}), `1`)).Grants
		if len(g) != 1 || g[0].TimeoutMS != want {
			t.Errorf("in queue %s: %+v, want the timeout %d", queue, g, want)
		}
	}
	v.Now += 2
	if ended := v.Apply().Finished; len(ended) != 1 || ended[0].Job != fsmtest.JobID("mail") {
		t.Errorf("the job timeout of queue mail ended %+v", ended)
	}
	v.visit("pay", `{"timeout_ms":9}`)
	if got := v.outcome("mail"); got != "mail 9" {
		t.Errorf("after a worker without a scope: %s", got)
	}
	v.Replay(3)
}

func TestScopedDefaults_CannotTakeOverATask(t *testing.T) {
	const claim = `{"queue":"mail","timeout_ms":5}`
	for _, c := range []struct {
		name          string
		before, after func(v *visitor)
		want          string
	}{
		{name: "a new task", want: "mail 5"},
		{name: "its own task", before: func(v *visitor) { v.visit("mail", "", "mail") }, want: "mail 5"},
		{name: "declared elsewhere", before: func(v *visitor) { v.visit("pay", `{"queue":"pay"}`, "pay") }, want: "pay 0"},
		{name: "served by default", before: func(v *visitor) { v.visit("default", "") }, want: "default 0"},
		{name: "served elsewhere", before: func(v *visitor) { v.visit("pay", "", "pay") }, want: "default 0"},
		{name: "its worker comes later", after: func(v *visitor) { v.visit("default", "") }, want: "default 0"},
		{name: "a worker of another scope comes later", after: func(v *visitor) { v.visit("default", "", "default") }, want: "mail 5"},
		{name: "one program for all queues", before: func(v *visitor) { v.visit("default", claim, "default") }, want: "mail 5"},
		{name: "handed over", want: "mail 5", before: func(v *visitor) {
			v.visit("pay", `{"queue":"pay"}`, "pay")
			v.visit("pay", claim, "pay")
		}},
	} {
		v := &visitor{Harness: atLatestVersion(t)}
		if c.before != nil {
			c.before(v)
		}
		v.Reopen()
		v.visit("mail", claim, "mail")
		if c.after != nil {
			c.after(v)
		}
		if got := v.outcome(""); got != c.want {
			t.Errorf("%s: a job gets %s, want %s", c.name, got, c.want)
		}
	}
}

func TestScopedDefaults_ProtectWorkersThatConnectedBeforeTheUpgrade(t *testing.T) {
	v := &visitor{Harness: fsmtest.NewHarness(t)}
	v.Apply(kernel.FinishUpgrade(5))
	session := v.Apply(fsmtest.OpenWorker("old", 1, "t")).Answers[0].Session
	v.Apply(kernel.FinishUpgrade(meta.Version))
	v.disconnect(session)
	v.visit("mail", `{"queue":"mail"}`, "mail")
	if got := v.outcome(""); got != "default 0" {
		t.Errorf("a job gets %s", got)
	}
}

// Whatever has been announced before, a scoped worker changes nothing for a job that stays outside
// its scope, and sends no job to a queue that it does not serve.
func TestScopedDefaults_LeaveOtherQueuesAlone(t *testing.T) {
	v := &visitor{Harness: atLatestVersion(t)}
	random := rand.New(rand.NewPCG(1, 2))
	queues := []string{"default", "a", "b", "c"}
	pick := func() string { return queues[random.IntN(len(queues))] }
	v.visit("default", "")
	for i := range 300 {
		serves := pick()
		defaults := []string{"", "{}", fmt.Sprintf(`{"timeout_ms":%d}`, i+1), fmt.Sprintf(`{"queue":%q,"timeout_ms":%d}`, pick(), i+1)}[random.IntN(4)]
		if random.IntN(5) == 0 {
			v.visit(serves, defaults)
			continue
		}
		scope := slices.Compact([]string{serves, pick()})
		before := map[string]string{}
		for _, q := range queues {
			before[q] = v.outcome(q)
		}
		was, _ := v.M.Declarations().In("default")("t")
		v.visit(serves, defaults, scope...)
		for _, q := range queues {
			if got := v.outcome(q); got != before[q] && !slices.Contains(scope, q) {
				t.Fatalf("%d: %s with the scope %v changed %s to %s", i, defaults, scope, before[q], got)
			}
		}
		if is, _ := v.M.Declarations().In("default")("t"); is.Queue != was.Queue && cmp.Or(is.Queue, "default") != serves {
			t.Fatalf("%d: a worker of %s sent the task from %q to %q", i, serves, was.Queue, is.Queue)
		}
	}
}

func TestDefaults_ChangesAreAudited(t *testing.T) {
	v := &visitor{Harness: atLatestVersion(t)}
	for range 2 {
		v.visit("default", `{"timeout_ms":1}`)
	}
	for range 2 {
		v.visit("mail", `{"queue":"mail","timeout_ms":2}`, "mail")
	}
	v.visit("pay", "")
	view := v.M.View()
	defer view.Close()
	events, _, err := view.AuditEvents(audit.Filter{Namespace: "default"}, audit.Place{}, 10)
	var got []string
	for _, e := range events {
		got = append(got, e.Who+" "+e.What)
	}
	want := []string{`mail worker="w3" changed=1 scope=mail t={"timeout_ms":2}`, `default worker="w1" changed=1 t={"timeout_ms":1}`}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestNames_OneNamespaceLeavesRoomForTheOthers(t *testing.T) {
	defer func(n int) { dispatch.MaxNames = n }(dispatch.MaxNames)
	dispatch.MaxNames = 100
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(5))
	next := 0
	// fill adds names to a namespace until one is rejected, and returns how many it got.
	fill := func(namespace string) (n int) {
		for ; ; n++ {
			next++
			name := fmt.Sprint("n", next)
			c := fsmtest.OpenWorker(name, 1, name)
			c.GetOpenSession().Namespace, c.GetOpenSession().Queues[0].Queue = namespace, name
			if h.Apply(c).Answers[0].Refusal != nil {
				return n
			}
		}
	}
	got := []int{fill("eu"), fill("us")}
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Reopen()
	got = append(got, fill("eu"), fill("us"), fill("asia"))
	if want := []int{99, 0, 0, 15, 8}; !slices.Equal(got, want) {
		t.Errorf("the namespaces got %v names, want %v", got, want)
	}
	view := h.M.View()
	defer view.Close()
	if use := h.M.SharedLimits(view)[0]; use.Name != "task names" || use.Used != 122 || use.Limit != 100 || use.Namespace != "eu" {
		t.Errorf("%+v", use)
	}
}
