package api

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// countedPoller is a polling worker that notes how many keys each of its requests reads.
type countedPoller struct {
	w      *serverWorld
	client apiv1connect.FanfoldClient
	hello  *apiv1.Hello
	keys   map[string]uint64
}

func (p *countedPoller) count(request string, call func() (*apiv1.WorkResponse, error)) *apiv1.WorkResponse {
	p.w.t.Helper()
	before := p.w.m.Store.KeysRead()
	res, err := call()
	if err != nil {
		p.w.t.Fatalf("%s: %v", request, err)
	}
	p.keys[request] = p.w.m.Store.KeysRead() - before
	return res
}

// poll polls without waiting, and checks the numbers of tasks and revocations in the response.
func (p *countedPoller) poll(request string, tasks, revokes int, held ...*apiv1.Fence) *apiv1.WorkResponse {
	p.w.t.Helper()
	p.hello.Held = held
	res := p.count(request, func() (*apiv1.WorkResponse, error) {
		return p.client.PollWork(p.w.t.Context(), &apiv1.PollWorkRequest{Hello: p.hello})
	})
	if len(res.Assignments) != tasks || len(res.Revokes) != revokes || len(res.Welcome.Drop) > 0 {
		p.w.t.Fatalf("%s: %v", request, res)
	}
	if p.hello.Session != 0 && !res.Welcome.Resumed {
		p.w.t.Fatalf("%s has opened another session", request)
	}
	p.hello.Session = res.Welcome.Session
	return res
}

// send sends a report or a heartbeat, and checks the number of revocations in the response.
func (p *countedPoller) send(request string, work *apiv1.WorkRequest, revokes int, held ...*apiv1.Fence) {
	p.w.t.Helper()
	q := &apiv1.SendWorkRequest{Session: p.hello.Session, Work: work, Held: held}
	res := p.count(request, func() (*apiv1.WorkResponse, error) {
		return p.client.SendWork(p.w.t.Context(), q)
	})
	if len(res.Revokes) != revokes || (len(work.Reports) > 0 && !res.Acks[0].Accepted) {
		p.w.t.Fatalf("%s: %v", request, res)
	}
}

// addQueues creates queues with one waiting job each. The first ones also get a limit.
func (w *serverWorld) addQueues(n int) {
	w.t.Helper()
	q := new(apiv1.SubmitJobsRequest)
	for i := range n {
		b := dag.NewBuilder("other")
		step := dag.Step{Task: "other", Input: dag.Input(), Options: dag.Options{Queue: fmt.Sprint("q", i)}}
		b.Output(b.Task("only", step))
		g, err := b.Build()
		if err != nil {
			w.t.Fatal(err)
		}
		q.Jobs = append(q.Jobs, &apiv1.Job{
			Id: ulid.Make().String(), Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte("1")},
		})
	}
	for i := range min(n, 10) {
		limit := &apiv1.Limit{Scope: "QUEUE", Name: fmt.Sprint("q", i), Kind: "CONCURRENCY", N: 1}
		_, err := w.client.SetLimit(w.t.Context(), &apiv1.SetLimitRequest{Limit: limit})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	if n == 0 {
		return
	}
	res, err := w.client.SubmitJobs(w.t.Context(), q)
	if err != nil || res.Results[n-1].Error != nil {
		w.t.Fatalf("%v, %v", res, err)
	}
}

// keysOfPolling returns the keys that each kind of request reads in a cluster with that many queues.
func keysOfPolling(t *testing.T, queues int, limitedToken bool) map[string]uint64 {
	w := newServerWorld(t)
	w.addQueues(queues - 1)
	p := &countedPoller{w: w, client: w.client, hello: testHello(2), keys: map[string]uint64{}}
	p.hello.Kinds[0].Defaults = "{}"
	admin := w.client
	if limitedToken {
		w.tokens("root", fsm.RoleAdmin, nil, nil)
		w.tokens("worker", fsm.RoleWork, []string{"default"}, []string{"default"})
		admin, p.client = clientAs(w.leader.url, "root"), clientAs(w.leader.url, "worker")
	}
	heartbeat := &apiv1.WorkRequest{Heartbeat: true}

	p.poll("the first poll", 0, 0)
	p.poll("an idle poll", 0, 0)
	w.submit(admin, "1")
	first := p.poll("a poll that finds a task", 1, 0).Assignments[0]
	p.poll("a poll with a running task", 0, 0, first.Fence)
	p.hello.Appends = []*apiv1.AppendCount{{Task: first.Task, Fence: first.Fence}}
	p.poll("a poll with a task that appends to streams", 0, 0, first.Fence)
	p.hello.Appends = nil
	p.send("a heartbeat", heartbeat, 0, first.Fence)
	p.poll("a poll after a lost response", 1, 0)
	w.submit(admin, "2")
	second := p.poll("a poll that finds another task", 1, 0, first.Fence).Assignments[0]
	p.send("a report", result(first, "1"), 0, second.Fence)
	p.send("a heartbeat with a finished task", heartbeat, 1, first.Fence, second.Fence)
	if _, err := admin.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: second.Job}); err != nil {
		t.Fatal(err)
	}
	p.poll("a poll with a canceled task", 0, 1, second.Fence)
	p.send("a heartbeat with a canceled task", heartbeat, 1, second.Fence)
	return p.keys
}

func TestPolling_ReadsNoMoreKeysWithAThousandQueues(t *testing.T) {
	unusual := map[string]bool{
		"a poll after a lost response":     true,
		"a poll with a canceled task":      true,
		"a heartbeat with a canceled task": true,
	}
	for _, limitedToken := range []bool{false, true} {
		few, many := keysOfPolling(t, 1, limitedToken), keysOfPolling(t, 1000, limitedToken)
		if !maps.Equal(few, many) {
			t.Errorf("limited token %v: with one queue %v, with a thousand %v", limitedToken, few, many)
		}
		for request, keys := range many {
			// Even one key means a view, which commits the write buffer.
			if (keys > 0) != unusual[request] || keys > 10 {
				t.Errorf("limited token %v: %s reads %d keys", limitedToken, request, keys)
			}
		}
	}
}

// The answers to one part of a request must not fill the outbox and block the next part.
func TestSendWork_AnswersMoreReportsThanAStreamMayHavePending(t *testing.T) {
	w := newServerWorld(t)
	w.submit(w.client, "1")
	p := &countedPoller{w: w, client: w.client, hello: testHello(1), keys: map[string]uint64{}}
	work := result(p.poll("the first poll", 1, 0).Assignments[0], "1")
	for range 2000 {
		work.Reports = append(work.Reports, &apiv1.Report{Fence: &apiv1.Fence{Index: 1}}) // malformed
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	res, err := w.client.SendWork(ctx, &apiv1.SendWorkRequest{Session: p.hello.Session, Work: work})
	if err != nil || len(res.Acks) != len(work.Reports) {
		t.Fatalf("%v", err)
	}
}
