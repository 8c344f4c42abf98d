package api

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func await(
	t *testing.T, client apiv1connect.FanfoldClient, ids ...string,
) *connect.BidiStreamForClientSimple[apiv1.AwaitJobsRequest, apiv1.AwaitJobsResponse] {
	t.Helper()
	s := opened(client.AwaitJobs(t.Context()))
	if err := s.Send(&apiv1.AwaitJobsRequest{Ids: ids}); err != nil && !errors.Is(err, io.EOF) { // EOF: Receive says why
		t.Fatal(err)
	}
	return s
}

// results reads n results of a stream.
func results(t *testing.T, s *connect.BidiStreamForClientSimple[apiv1.AwaitJobsRequest, apiv1.AwaitJobsResponse], n int) map[string]*apiv1.JobResult {
	t.Helper()
	all := map[string]*apiv1.JobResult{}
	for len(all) < n {
		msg, err := s.Receive()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range msg.GetResults() {
			if all[r.GetId()] != nil {
				t.Fatalf("%s was answered twice", r.GetId())
			}
			all[r.GetId()] = r
		}
	}
	return all
}

func TestAwaitJobs_EachIdIsAnsweredOnce(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	before := w.submit(w.client, `1`)
	worker.send(result(worker.assignment(), `"before"`))
	if ack := worker.ack(); !ack.GetAccepted() {
		t.Fatal(ack)
	}
	after, canceled, unknown := w.submit(w.client, `2`), w.submit(w.client, `3`), ulid.Make().String()
	s := await(t, w.client, before, after, canceled, unknown, "rubbish", after)
	first := results(t, s, 3)
	if string(first[before].GetResult()) != `"before"` || first[unknown].GetRefused().GetCode() != "NOT_FOUND" ||
		first["rubbish"].GetRefused().GetCode() != "INVALID" {
		t.Fatalf("%v", first)
	}
	if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: canceled, Reason: "no"}); err != nil {
		t.Fatal(err)
	}
	if r := results(t, s, 1)[canceled]; r.GetState() != "CANCELED" || r.GetError().GetMessage() != "no" {
		t.Fatalf("%v", r)
	}
	if err := s.CloseRequest(); err != nil {
		t.Fatal(err)
	}
	worker.send(result(worker.assignment(), `"after"`))
	if r := results(t, s, 1)[after]; r.GetState() != "SUCCESS" || string(r.GetResult()) != `"after"` {
		t.Fatalf("%v", r)
	}
	if _, err := s.Receive(); !errors.Is(err, io.EOF) {
		t.Fatalf("after the last answer: %v", err)
	}
}

// Answered IDs leave the limited table of awaited jobs, because a client may keep its stream for
// weeks.
func TestAwaitJobs_WhatIsAnsweredNeedsNoPlace(t *testing.T) {
	w := newServerWorld(t)
	s := await(t, w.client)
	for asked := 0; asked < 1500; asked += 100 { // the table holds 1,000
		ids := make([]string, 100)
		for i := range ids {
			ids[i] = ulid.Make().String()
		}
		if err := s.Send(&apiv1.AwaitJobsRequest{Ids: ids}); err != nil {
			t.Fatal(err)
		}
		results(t, s, len(ids))
	}
}

// A running job needs no linearizable read, but its namespace is still checked.
func TestAwaitJobs_OfAnotherNamespaceIsRefusedAtOnce(t *testing.T) {
	w := newServerWorld(t)
	running := w.submit(w.client, `1`)
	s := opened(w.client.AwaitJobs(t.Context()))
	if err := s.Send(&apiv1.AwaitJobsRequest{Ids: []string{running}, Namespace: "other"}); err != nil {
		t.Fatal(err)
	}
	if r := results(t, s, 1)[running]; r.GetRefused().GetCode() != "NOT_FOUND" {
		t.Fatalf("%v", r)
	}
}

func TestAwaitJobs_AResultOverTheInlineLimitIsLargeAndReadAsAStream(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	big := bigValue(t, w, 3*convert.InlineMax/2)
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(),
		Outcome: &apiv1.Report_Result{Result: big.value}}}})
	if ack := worker.ack(); !ack.GetAccepted() {
		t.Fatal(ack)
	}
	s := await(t, w.client, id)
	if r := results(t, s, 1)[id]; !r.GetLarge() || len(r.GetResult()) != 0 || r.GetState() != "SUCCESS" {
		t.Fatalf("state %s, large %v, %d bytes", r.GetState(), r.GetLarge(), len(r.GetResult()))
	}
	for _, what := range []*apiv1.ReadValueRequest{
		{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}},
		{Id: id, What: &apiv1.ReadValueRequest_Step{Step: "only"}},
		{Id: id, Consistency: apiv1.Consistency_CONSISTENCY_STALE, What: &apiv1.ReadValueRequest_Result{Result: true}},
	} {
		if doc := readValue(t, w.client, what); !bytes.Equal(doc, big.doc) {
			t.Fatalf("%v: %d bytes, want %d", what, len(doc), len(big.doc))
		}
	}
}

func TestWatchJob_SendsTheStateAtOnceAndItsEnd(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	s, err := w.client.WatchJob(t.Context(), &apiv1.WatchJobRequest{Id: id, IntervalMs: 3_600_000})
	if err != nil {
		t.Fatal(err)
	}
	if !s.Receive() || s.Msg().GetJob().GetState() != "RUNNING" {
		t.Fatalf("%v, %v", s.Msg(), s.Err())
	}
	worker.send(result(a, `1`))
	if !s.Receive() || s.Msg().GetJob().GetState() != "SUCCESS" { // the end does not wait for the interval
		t.Fatalf("%v, %v", s.Msg(), s.Err())
	}
	if s.Receive() || s.Err() != nil {
		t.Fatalf("after the end: %v, %v", s.Msg(), s.Err())
	}
}

// A log line changes a job without changing its status.
func TestWatchJob_SendsNoStatusTwice(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	s, err := w.client.WatchJob(t.Context(), &apiv1.WatchJobRequest{Id: id, IntervalMs: 1})
	if err != nil {
		t.Fatal(err)
	}
	if !s.Receive() || s.Msg().GetJob().GetState() != "RUNNING" {
		t.Fatalf("%v, %v", s.Msg(), s.Err())
	}
	worker.send(&apiv1.WorkRequest{Logs: []*apiv1.TaskLog{{Fence: a.GetFence(), Task: a.GetTask(), Lines: []*apiv1.LogLine{{Text: "a line"}}}}})
	after := uint64(0)
	for _, lines := range []int{1, 0} { // the second call stays for longer than the watcher's interval
		res, err := w.client.ListLogs(t.Context(), &apiv1.ListLogsRequest{
			Id: id, After: after, WaitMs: 2 * watchMin.Milliseconds() * int64(2-lines),
		})
		if err != nil || lines != len(res.GetEntries()) {
			t.Fatalf("%v, %v; want %d lines", res, err, lines)
		}
		after = res.GetNext()
	}
	worker.send(result(a, `1`))
	if !s.Receive() || s.Msg().GetJob().GetState() != "SUCCESS" {
		t.Fatalf("%v, %v", s.Msg(), s.Err())
	}
}

func TestStreams_EndWithTheTermAndNameTheLeader(t *testing.T) {
	w := newServerWorld(t)
	id := w.submit(w.client, `1`)
	worker, _ := w.work(testHello(1))
	worker.assignment()
	s := await(t, w.client, id)
	s.ResponseHeader() // a call that arrived after the end of the term would be forwarded instead
	watch, err := w.client.WatchJob(t.Context(), &apiv1.WatchJobRequest{Id: id})
	if err != nil {
		t.Fatal(err)
	}
	if !watch.Receive() {
		t.Fatal(watch.Err())
	}
	w.leader.eng.Store(nil)
	elsewhere := strings.TrimPrefix(w.follower.url, "http://")
	w.leader.leader.Store(&elsewhere)
	w.endTerm()
	_, err = s.Receive()
	if info := wantCode(t, err, "NOT_LEADER"); info.GetLeader() != elsewhere {
		t.Fatal(info)
	}
	_, err = worker.stream.Receive()
	wantCode(t, err, "NOT_LEADER")
	for watch.Receive() {
		continue
	}
	wantCode(t, watch.Err(), "NOT_LEADER")
}

type bigDoc struct {
	doc   []byte
	value *apiv1.Value
}

// If a job is retried before its result is sent, the notification is stale, and the call waits for
// the next one.
func TestAwaitJobs_AJobThatIsRetriedBeforeItsEndIsToldIsWaitedForAgain(t *testing.T) {
	w := newServerWorld(t)
	text := w.submit(w.client, `1`)
	id, err := convert.ParseJobID(text)
	if err != nil {
		t.Fatal(err)
	}
	eng := w.leader.eng.Load()
	s := &server{host: w.leader, cfg: Config{Memory: resourcelimit.NewMemory(resourcelimit.NewPlan(0, 0))}}
	a := s.newAwaitCall(eng)
	a.pending[id] = "default"
	defer a.waiter.Close()
	if err := a.waiter.Add(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	ended := func() []fsm.Finished {
		if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: text}); err != nil {
			t.Fatal(err)
		}
		select {
		case <-a.waiter.Ready():
		case <-time.After(10 * time.Second):
			t.Fatal("nobody hears of the job's end")
		}
		all, err := a.waiter.Take()
		if err != nil || len(all) != 1 {
			t.Fatalf("%v, %v", all, err)
		}
		return all
	}
	first := ended()
	if _, err := w.client.RetryJob(t.Context(), &apiv1.RetryJobRequest{Id: text}); err != nil {
		t.Fatal(err)
	}
	if err := a.sendFinished(t.Context(), nil, first); err != nil { // there is nothing to send
		t.Fatal(err)
	}
	ended()
}

// The queue's retention is one millisecond, so most jobs are purged before they are read.
func TestAwaitJobs_WhoWaitsHearsTheEndOfAPurgedJob(t *testing.T) {
	testrun.Slow(t)
	w := newServerWorld(t)
	if _, err := w.client.SetQueue(t.Context(), &apiv1.SetQueueRequest{Name: &apiv1.QueueName{Queue: "default"},
		Settings: &apiv1.QueueSettings{Canceled: &apiv1.Retention{AgeMs: 1}}}); err != nil {
		t.Fatal(err)
	}
	ids := make([]string, 300)
	for i := range ids {
		ids[i] = w.submit(w.client, `1`)
	}
	s := await(t, w.client, append(ids, ulid.Make().String())...)
	results(t, s, 1) // the unknown ID's rejection shows that the others are registered
	var calls sync.WaitGroup
	for _, id := range ids {
		calls.Go(func() {
			if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: id}); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	for id, r := range results(t, s, len(ids)) {
		if r.GetState() != "CANCELED" {
			t.Fatalf("%s: %v", id, r)
		}
	}
}
