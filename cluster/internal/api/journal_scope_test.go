package api

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func taskIn(t *testing.T, task, queue string) []byte {
	return graphWith(t, func(b *dag.Builder) dag.Expr {
		return b.Task("only", dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}})
	})
}

// compensateIn takes a task from the queue mail, and registers a compensation in another queue.
func compensateIn(t *testing.T, client apiv1connect.FanfoldClient, task, queue string) *apiv1.Ack {
	worker, hello := &testWorker{t: t, stream: opened(client.Work(t.Context()))}, helloTo("mail", 0)
	hello.Kinds[0].Name = task
	worker.send(&apiv1.WorkRequest{Hello: hello})
	a := worker.assignment()
	worker.send(&apiv1.WorkRequest{JournalWrites: []*apiv1.JournalWrite{{Fence: a.Fence, Task: a.Task, Sequence: 1, Records: []*apiv1.JournalRecord{
		{Kind: "compensation", Name: "undo", Occurrence: 1, Value: &apiv1.Value{Inline: []byte("1")}, Graph: taskIn(t, "undo", queue)},
	}}}})
	return worker.ack()
}

func TestScope_OfTheSubmitterHoldsForFunctions(t *testing.T) {
	one := &apiv1.Value{Inline: []byte("1")}
	for name, submit := range map[string]func(t *testing.T, team apiv1connect.FanfoldClient, graph []byte) error{
		"job": func(t *testing.T, team apiv1connect.FanfoldClient, graph []byte) error {
			submitJob(t, team, &apiv1.Job{Graph: graph, Input: one})
			return nil
		},
		"schedule": func(t *testing.T, team apiv1connect.FanfoldClient, graph []byte) error {
			schedule := &apiv1.Schedule{Name: "s", EveryMs: 3_600_000, Graph: graph, Input: one}
			_, err := team.SetSchedule(t.Context(), &apiv1.SetScheduleRequest{Schedule: schedule})
			if err == nil {
				_, err = team.TriggerSchedule(t.Context(), &apiv1.TriggerScheduleRequest{Name: "s"})
			}
			return err
		},
		"callback": func(t *testing.T, team apiv1connect.FanfoldClient, graph []byte) error {
			res, err := team.CreateBatch(t.Context(), &apiv1.CreateBatchRequest{OnComplete: &apiv1.BatchCallback{Graph: graph}})
			if err == nil {
				_, err = team.CloseBatch(t.Context(), &apiv1.CloseBatchRequest{Id: res.Id})
			}
			return err
		},
	} {
		for queue, allowed := range map[string]bool{"mail": true, "pay": false} {
			t.Run(name+"/"+queue, func(t *testing.T) {
				w := newServerWorld(t)
				w.tokens("root", fsm.RoleAdmin, nil, nil)
				w.tokens("team", fsm.RoleOperate, []string{"default"}, []string{"mail"})
				if err := submit(t, clientAs(w.follower.url, "team"), taskIn(t, "a", "mail")); err != nil {
					t.Fatal(err)
				}
				ack := compensateIn(t, clientAs(w.leader.url, "root"), "a", queue)
				if ack.Accepted != allowed || (!allowed && !strings.Contains(ack.Message, "outside the scope")) {
					t.Errorf("the write is answered with %v", ack)
				}
			})
		}
	}
}

func TestScope_ABackupTokenStartsNoJobs(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("backup", fsm.RoleBackup, nil, nil)
	submitJob(t, clientAs(w.leader.url, "root"), &apiv1.Job{Graph: taskIn(t, "backup", "mail"), Input: &apiv1.Value{Inline: []byte("1")}})
	if ack := compensateIn(t, clientAs(w.leader.url, "backup"), "backup", "mail"); ack.Accepted || !strings.Contains(ack.Message, "role backup") {
		t.Errorf("the write is answered with %v", ack)
	}
}
