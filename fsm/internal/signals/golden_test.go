package signals

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
)

func TestGolden_Records(t *testing.T) {
	l := &bufferedSignal{name: "yes", value: []byte(`{"a":1}`), by: "ann", key: "k", link: "ci", at: 300, until: 4}
	a := usage{n: 3, bytes: 300}
	k := &Link{Signal: "yes", Person: "ann", Workflow: "w", By: "ci", Asks: "is it?", UntilMS: 300,
		Answers: []Offer{{"Yes", []byte(`1`)}, {"No", []byte(`2`)}}, Chosen: 2, ChosenMS: 4}
	back := &bufferedSignal{name: "yes", value: []byte(`{"at":"x"}`), until: 4, rendered: true}
	in := &inbox{queues: []queue{{"yes", 300, fifo{4, 5}, 0}}, inherited: 2, origin: golden.ID, originMS: 6, next: golden.ID}
	late := &inbox{queues: []queue{{"yes", 300, fifo{4, 5}, 7}}}
	r := &receipt{seq: 300, subject: golden.ID, lostRace: 3, returned: true}
	x := &subjectIndex{signals: fifo{300, 2}, waits: fifo{400, 3}}
	asked := &bufferedSignal{name: "yes", value: []byte(`1`), at: 300, request: golden.ID}
	taken := &receipt{seq: 300, request: golden.ID}
	q := &Request{Namespace: "ns", State: RequestRejected, Job: golden.ID, Value: []byte(`{}`), ErrorType: "E", Reason: "no", consumed: true, place: 5, until: 300}
	open := fifo{300, 2}
	tied := &Link{Signal: "pay", Answers: k.Answers, question: &questionRef{step: 1, entry: 300, id: golden.ID}}
	linked := &inbox{queues: in.queues, hasLinkHistory: true}
	history := &linkHistory{
		newest:  []newestLink{{signal: 1, asks: 2}},
		answers: []linkAnswer{{seq: 300, asks: 3, person: "ann", atMS: 4}},
		stale:   []StaleAnswer{{Signal: "yes", Person: "bob", AnsweredMS: 5, TakenMS: 6}},
		omitted: 7,
	}
	golden.Test(t, []golden.Record{
		{Name: "signal", Encode: l.encode, Decode: func(b []byte) any { return string(decodeSignal(b).encode()) }, Want: string(l.encode())},
		{Name: "link", Encode: k.encode, Decode: func(b []byte) any { return decodeLink(b) }, Want: k},
		{Name: "signals kept", Encode: a.encode, Decode: func(b []byte) any { return string(decodeUsage(b).encode()) }, Want: string(a.encode())},
		{Name: "returned signal", Encode: back.encode, Decode: func(b []byte) any { return decodeSignal(b) }, Want: back},
		{Name: "inbox", Encode: in.encode, Decode: func(b []byte) any { return decodeInbox(b) }, Want: in},
		{Name: "receipt", Encode: r.encode, Decode: func(b []byte) any { return decodeReceipt(b) }, Want: r},
		{Name: "subject index", Encode: x.encode, Decode: func(b []byte) any { return decodeSubjectIndex(b) }, Want: x},
		{Name: "buffered request", Encode: asked.encode, Decode: func(b []byte) any { return decodeSignal(b) }, Want: asked},
		{Name: "receipt of a request", Encode: taken.encode, Decode: func(b []byte) any { return decodeReceipt(b) }, Want: taken},
		{Name: "request", Encode: q.encode, Decode: func(b []byte) any { return decodeRequest(b) }, Want: q},
		{Name: "unanswered requests", Encode: func() []byte { return encodeUnanswered(open) }, Decode: func(b []byte) any { return decodeUnanswered(b) }, Want: open},
		{Name: "inbox with plain signals", Encode: late.encode, Decode: func(b []byte) any { return decodeInbox(b) }, Want: late},
		{
			Name: "link to a question", Encode: tied.encode, Want: tied,
			Decode: func(b []byte) any { return decodeLink(b) },
		},
		{
			Name: "inbox with a link history", Encode: linked.encode, Want: string(linked.encode()),
			Decode: func(b []byte) any { return string(decodeInbox(b).encode()) },
		},
		{
			Name: "link history", Encode: history.encode, Want: history,
			Decode: func(b []byte) any { return decodeLinkHistory(b) },
		},
	})
}
