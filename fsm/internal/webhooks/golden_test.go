package webhooks

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	src := &hookSource{id: 1, namespace: "ns", name: "s", scheme: "github", secrets: [][]byte{{1}, {2}}, toleranceMS: 2, maxBytes: 3, events: []string{"push"},
		graph: record.GraphHash(id), options: []byte("o"), retainMS: 4, paused: true, createdMS: 5, lastMS: 6, received: 7, duplicates: 8, receipts: 9}
	sig := &hookSource{id: 1, namespace: "ns", name: "s", scheme: "github", secrets: [][]byte{{1}}, events: []string{"push"},
		signal: "yes", subjectPointer: "/a"}
	ep := &hookEndpoint{id: 1, namespace: "ns", name: "e", url: "u", secrets: [][]byte{{1}}, events: []string{"e"},
		workflows: []string{"w"}, parallel: 2, timeoutMS: 3,
		paused: true, disabled: "d", createdMS: 4, notBefore: 5, pending: 6, ended: 7, head: 8, tail: 9, delivered: 10, failed: 11, dropped: 12,
		lastStatus: 13, lastError: "x", lastMS: 14}
	dl := &delivery{ref: record.DeliveryRef{Endpoint: 1, Seq: 2}, event: "job.success", job: id, state: DeliveryFailed,
		attempts: 3, attemptsAtReplay: 1, createdMS: 4, startMS: 5, dueMS: 6,
		endedMS: 7, position: 8, status: 500, err: "x", body: []byte("{}")}
	rc := receipt{job: id, expires: 1, source: 2, namespace: "ns", name: "s"}
	golden.Test(t, []golden.Record{
		{Name: "webhook source", Encode: src.encode, Decode: func(b []byte) any { return decodeSource("ns", "s", b) }, Want: src},
		{Name: "webhook endpoint", Encode: ep.encode, Decode: func(b []byte) any { return decodeEndpoint("ns", "e", b) }, Want: ep},
		{Name: "webhook receipt", Encode: rc.encode, Decode: func(b []byte) any { return decodeReceipt(b) }, Want: rc},
		{Name: "delivery", Encode: dl.encode, Decode: func(b []byte) any { return decodeDelivery(record.DeliveryRef{Endpoint: 1, Seq: 2}, b) }, Want: dl},
		{Name: "webhook source of signals", Encode: sig.encode, Decode: func(b []byte) any { return decodeSource("ns", "s", b) }, Want: sig},
	})
}
