package featuretest

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func drainWorker(session uint64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: session}}}
}

func TestOpenSession_RejectsAWorkerThatCannotHoldLeases(t *testing.T) {
	numbered := func(n int) (names []string) {
		for i := range n {
			names = append(names, fmt.Sprint("n", i))
		}
		return names
	}
	one := []string{"default"}
	h := harnessWith(t)
	for _, c := range []struct {
		name          string
		queues, tasks []string
		ttlMS         int64
		want          refusal.Code // zero if it is accepted
	}{
		{name: "the shortest TTL", queues: one, tasks: one, ttlMS: 1000},
		{name: "the longest TTL", queues: one, tasks: one, ttlMS: hour},
		{name: "too short a TTL", queues: one, tasks: one, ttlMS: 999, want: refusal.CodeInvalid},
		{name: "too long a TTL", queues: one, tasks: one, ttlMS: hour + 1, want: refusal.CodeInvalid},
		{name: "no queue", tasks: one, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "too many queues", queues: numbered(1001), tasks: one, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "a queue twice", queues: []string{"q", "q"}, tasks: one, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "a queue without a name", queues: []string{""}, tasks: one, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "no task", queues: one, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "too many tasks", queues: one, tasks: numbered(10_001), ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "a task twice", queues: one, tasks: []string{"t", "t"}, ttlMS: 1000, want: refusal.CodeInvalid},
		{name: "a task without a name", queues: one, tasks: []string{""}, ttlMS: 1000, want: refusal.CodeInvalid},
	} {
		open := fsmtest.OpenWorker(c.name, 1, c.tasks...)
		o := open.GetOpenSession()
		o.TtlMs = c.ttlMS
		o.Queues = nil
		for _, queue := range c.queues {
			o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: queue, Slots: 1})
		}
		a := h.Answer(open)
		t.Run(c.name, func(t *testing.T) { wantAnswer(t, a, c.want) })
	}
}

// declaration is a worker of the task "t" that connects, and exits again.
type declaration struct {
	queues   []string // those that it serves
	scoped   bool     // its token is limited to them
	defaults string
}

func (d declaration) visit(h *fsmtest.Harness, namespace string) {
	h.T.Helper()
	open := worker(namespace, d.queues[0], 1)
	o := open.GetOpenSession()
	for _, queue := range d.queues[1:] {
		o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: queue, Slots: 1})
	}
	o.Announce = &fsmpb.Announce{Scoped: d.scoped}
	if d.scoped {
		o.Announce.Scope = d.queues
	}
	if d.defaults != "" {
		o.Announce.Defaults = []*fsmpb.TaskDefaults{{Task: "t", Options: []byte(d.defaults)}}
	}
	h.Apply(fsmtest.CloseWorker(h.Accepted(h.Apply(open)).Answers[0].Session, false))
}

// defaultQueueOf returns the queue of a job of the task "t" that names none.
func defaultQueueOf(h *fsmtest.Harness, namespace string) string {
	o, _ := h.M.Declarations().In(namespace)("t")
	return cmp.Or(o.Queue, dag.DefaultQueue)
}

func TestDefaults_WhichWorkerMovesATaskToAnotherQueue(t *testing.T) {
	mail := []string{"mail"}
	claim := declaration{queues: mail, scoped: true, defaults: `{"queue":"mail"}`}
	for _, c := range []struct {
		name  string
		later []declaration // after a scoped worker has claimed the task for the queue "mail"
		want  string
	}{
		{name: "a worker of the default queue", later: []declaration{{queues: []string{"default"}}}, want: "default"},
		{name: "a worker of both queues", later: []declaration{{queues: []string{"default", "mail"}}}, want: "mail"},
		{name: "a worker of neither", later: []declaration{{queues: []string{"pay"}}}, want: "mail"},
		{
			name:  "a worker that names a queue which nobody serves",
			later: []declaration{{queues: []string{"pay"}, defaults: `{"queue":"eu"}`}},
			want:  "default",
		},
		{
			name: "a scoped worker of its queue, after a handover that nobody took",
			later: []declaration{
				{queues: mail, scoped: true, defaults: `{"queue":"eu"}`},
				{queues: []string{"mail", "pay"}, scoped: true, defaults: `{"queue":"pay"}`},
			},
			want: "pay",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := harnessWith(t)
			claim.visit(h, "default")
			for _, d := range c.later {
				d.visit(h, "default")
			}
			if got := defaultQueueOf(h, "default"); got != c.want {
				t.Errorf("the task runs in the queue %s, want %s", got, c.want)
			}
		})
	}
}

func TestDefaults_FromBeforeTheUpgradeAreSafeFromOtherScopes(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.VersionScopedDefaults - 1))
	declaration{queues: []string{"pay"}, defaults: `{"queue":"pay"}`}.visit(h, "default")
	h.Apply(kernel.FinishUpgrade(meta.Version))
	declaration{queues: []string{"mail"}, scoped: true, defaults: `{"queue":"mail"}`}.visit(h, "default")
	if got := defaultQueueOf(h, "default"); got != "pay" {
		t.Errorf("the task runs in the queue %s, want pay", got)
	}
}

func TestDeleteNamespace_ForgetsTheDefaultsOfItsOwnTasks(t *testing.T) {
	for _, version := range []uint32{meta.VersionScopedDefaults - 1, meta.Version} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(version))
			mail := declaration{queues: []string{"mail"}, defaults: `{"queue":"mail"}`}
			mail.visit(h, "eu")
			mail.visit(h, "us")
			h.Accepted(h.Apply(remove("eu")))
			for range 10 {
				h.Now += 1000
				h.Apply()
			}
			if got := defaultQueueOf(h, "eu"); got != dag.DefaultQueue {
				t.Errorf("in the deleted namespace, the queue is %s, want %s", got, dag.DefaultQueue)
			}
			if got := defaultQueueOf(h, "us"); got != "mail" {
				t.Errorf("in the other namespace, the queue is %s, want mail", got)
			}
		})
	}
}
