package workload

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Clients of the submit workload send invalid requests on purpose. Guarantee 13 says that each is
// rejected with a clear code, and that nothing of it is stored. Every storable field of such a
// request contains a unique mark, which checkMistakes searches for in the state.

// mistake is one kind of invalid request.
type mistake struct {
	name string
	code string // the documented error code
	send func(ctx context.Context, c *sdk.Client, m mark, last acknowledgedJob) error
}

// mark is the job ID of a mistake. In text it follows markWord, and in binary fields it is 16
// bytes.
type mark string

const markWord = "mistake-"

func (m mark) text() string { return markWord + string(m) }

func (m mark) bytes() []byte {
	id, _ := fsm.ParseJobID(string(m)) // the SDK generated it
	return id[:]
}

// acknowledgedJob identifies an earlier job of the same client.
type acknowledgedJob struct{ id, key string }

// badGraph is a submission with an invalid graph. %s in format stands for the mark.
func badGraph(name, format string) mistake {
	return badJob(name, "INVALID", func(j *apiv1.Job, m mark) { j.Graph = []byte(strings.ReplaceAll(format, "%s", m.text())) })
}

// badJob is a valid submission that spoil makes invalid.
func badJob(name, code string, spoil func(*apiv1.Job, mark)) mistake {
	return mistake{name: name, code: code, send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		return submitWrong(ctx, c, m, func(j *apiv1.Job) { spoil(j, m) })
	}}
}

// badOptions is a submission with the mark in its storable options, which spoil makes invalid.
func badOptions(name, code string, spoil func(*apiv1.JobOptions, mark)) mistake {
	return badJob(name, code, func(j *apiv1.Job, m mark) {
		j.Options = &apiv1.JobOptions{
			Partition: m.text(), Unique: &apiv1.Unique{Key: m.text()}, Headers: map[string]string{m.text(): m.text()},
		}
		spoil(j.Options, m)
	})
}

// conflicting is a valid submission that reuses the ID or key of another job.
func conflicting(name string, take func(*apiv1.Job, acknowledgedJob)) mistake {
	return mistake{name: name, code: "CONFLICT", send: func(ctx context.Context, c *sdk.Client, m mark, last acknowledgedJob) error {
		return submitWrong(ctx, c, m, func(j *apiv1.Job) { take(j, last) })
	}}
}

func badChunk(name, code string, spoil func(*apiv1.PutChunkRequest, mark)) mistake {
	return mistake{name: name, code: code, send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		return c.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			q := &apiv1.PutChunkRequest{Blob: m.bytes(), Data: []byte(m.text())}
			spoil(q, m)
			_, err := api.PutChunk(ctx, q)
			return err
		})
	}}
}

// These are templates of valid graphs. twist replaces the upper-case placeholders.
const (
	oneStep  = `{"v":1,"name":"%s","steps":[{"name":"a","kind":"task","task":"chaos.echo","input":{"op":"input"}}],"output":{"op":"step","step":"a"}}`
	twoSteps = `{"v":1,"name":"%s","steps":[{"name":"a","kind":"task","task":"chaos.echo","input":INPUT},` +
		`{"name":"b","kind":"task","task":"TASK","input":{"op":"step","step":"a"}OPTIONS}],"output":{"op":"step","step":"b"}}`
)

// twist fills the placeholders of twoSteps from old, new pairs, and uses valid defaults for the
// rest.
func twist(words ...string) string {
	words = append(words, "INPUT", `{"op":"input"}`, "TASK", "%s", "OPTIONS", `,"options":{"queue":"%s"}`)
	return strings.NewReplacer(words...).Replace(twoSteps)
}

// longer pads text on the left to length n, so that the mark stays at its end.
func longer(text string, n int) string { return strings.Repeat("x", n-len(text)) + text }

var mistakes = []mistake{
	badGraph("an empty graph", ``),
	badGraph("a graph that is not JSON", `{"v":1,"name":"%s",`),
	badGraph("a graph with an unknown version", strings.Replace(oneStep, `"v":1`, `"v":2`, 1)),
	badGraph("a graph with an unknown field", strings.Replace(oneStep, `"v":1`, `"v":1,"%s":1`, 1)),
	badGraph("a graph with a duplicate field", strings.Replace(oneStep, `"v":1`, `"v":1,"name":"other"`, 1)),
	badGraph("a graph without steps", `{"v":1,"name":"%s","steps":[],"output":{"op":"input"}}`),
	badGraph("a cyclic graph", twist("INPUT", `{"op":"step","step":"b"}`)),
	badGraph("a step that depends on itself", twist("OPTIONS", `,"after":["b"]`)),
	badGraph("a step that depends on an unknown step", twist("OPTIONS", `,"after":["%s"]`)),
	badGraph("two steps with the same name", strings.Replace(twist(), `"name":"b"`, `"name":"a"`, 1)),
	badGraph("an invalid task name", twist("TASK", "%s with spaces")),
	badGraph("an invalid queue name", twist("OPTIONS", `,"options":{"queue":"%s with spaces"}`)),
	badGraph("step options out of range", twist("OPTIONS", `,"options":{"queue":"%s","priority":11}`)),
	badJob("a graph that is too large", "TOO_LARGE", func(j *apiv1.Job, m mark) {
		j.Graph = []byte(strings.ReplaceAll(twist("INPUT", `{"op":"const","value":"`+longer("", 1<<20)+`"}`), "%s", m.text()))
	}),
	badJob("an input that is not JSON", "INVALID", func(j *apiv1.Job, m mark) { j.Input.Inline = []byte(`{"` + m.text()) }),
	badJob("an input that is too large", "TOO_LARGE", func(j *apiv1.Job, m mark) { j.Input.Inline = []byte(`"` + longer(m.text(), 256<<10) + `"`) }),
	badJob("an input that is both inline and a blob", "INVALID", func(j *apiv1.Job, m mark) { j.Input.Blob = lostBlob(m) }),
	badJob("an input that was never uploaded", "NOT_FOUND", func(j *apiv1.Job, m mark) { j.Input = &apiv1.Value{Blob: lostBlob(m)} }),
	badJob("an upload that is too large", "TOO_LARGE", func(j *apiv1.Job, m mark) {
		j.Input = &apiv1.Value{Blob: lostBlob(m)}
		j.Input.Blob.Size = 64<<20 + 1
	}),
	badJob("an invalid job ID", "INVALID", func(j *apiv1.Job, m mark) { j.Id = m.text() }),
	badJob("an invalid namespace", "INVALID", func(j *apiv1.Job, m mark) { j.Namespace = m.text() + "?" }),
	badJob("a key that is too long", "INVALID", func(j *apiv1.Job, m mark) { j.Key = longer(m.text(), 256) }),
	badJob("a key with a control character", "INVALID", func(j *apiv1.Job, m mark) { j.Key = m.text() + "\x01" }),
	badJob("a negative start time", "INVALID", func(j *apiv1.Job, _ mark) { j.NotBeforeMs = -1 }),
	badJob("a retention that is too long", "INVALID", func(j *apiv1.Job, _ mark) { j.RetainMs = 1 << 62 }),
	badOptions("a priority out of range", "INVALID", func(o *apiv1.JobOptions, _ mark) { o.Priority = 11 }),
	badOptions("a fairness key with a control character", "INVALID", func(o *apiv1.JobOptions, m mark) { o.Partition = m.text() + "\x01" }),
	badOptions("headers that are too large", "TOO_LARGE", func(o *apiv1.JobOptions, m mark) { o.Headers[m.text()] = longer(m.text(), 8<<10) }),
	badOptions("a unique key with an unknown mode", "INVALID", func(o *apiv1.JobOptions, m mark) { o.Unique.Mode = m.text() }),
	badOptions("a throttle without a period", "INVALID", func(o *apiv1.JobOptions, _ mark) { o.Unique.Mode = "throttle" }),
	badOptions("an invalid batch ID", "INVALID", func(o *apiv1.JobOptions, m mark) { o.Batch = m.text() }),
	badOptions("an unknown batch", "NOT_FOUND", func(o *apiv1.JobOptions, m mark) { o.Batch = string(m) }),
	conflicting("the ID of another job", func(j *apiv1.Job, last acknowledgedJob) { j.Id = last.id }),
	conflicting("the idempotency key of another job", func(j *apiv1.Job, last acknowledgedJob) { j.Key = last.key }),
	badChunk("a chunk out of order", "INVALID", func(q *apiv1.PutChunkRequest, _ mark) { q.Index = 3 }),
	badChunk("an empty chunk", "INVALID", func(q *apiv1.PutChunkRequest, _ mark) { q.Data = nil }),
	badChunk("a chunk that is too large", "TOO_LARGE", func(q *apiv1.PutChunkRequest, m mark) { q.Data = []byte(longer(m.text(), 256<<10+1)) }),
	badChunk("an invalid blob ID", "INVALID", func(q *apiv1.PutChunkRequest, m mark) { q.Blob = []byte(m.text()) }),
	{name: "an invalid cron expression", code: "INVALID", send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		return echoTask.Schedule(ctx, c, m.text(), sdk.Schedule{Name: m.text(), Cron: "61 * * * *"})
	}},
	{name: "a limit of zero", code: "INVALID", send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		return c.SetLimit(ctx, sdk.Limit{Scope: sdk.LimitQueue, Name: m.text(), Kind: sdk.LimitRate, N: 5})
	}},
	{name: "an invalid queue name, through the SDK", code: "INVALID", send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		_, err := echoTask.Submit(ctx, c, m.text(), sdk.JobID(string(m)), sdk.JobKey(m.text()), sdk.Queue(m.text()+" with spaces"))
		return err
	}},
	{name: "invalid UTF-8, through the SDK", code: "INVALID", send: func(ctx context.Context, c *sdk.Client, m mark, _ acknowledgedJob) error {
		_, err := echoTask.Submit(ctx, c, m.text(), sdk.JobID(string(m)), sdk.JobKey(m.text()+"\xff"))
		return err
	}},
}

func lostBlob(m mark) *apiv1.Blob {
	return &apiv1.Blob{Id: m.bytes(), Size: 300 << 10, Sha256: append(m.bytes(), m.bytes()...)}
}

// submitWrong submits a valid job after spoil has modified it.
func submitWrong(ctx context.Context, c *sdk.Client, m mark, spoil func(*apiv1.Job)) error {
	job := &apiv1.Job{
		Id: string(m), Graph: []byte(strings.ReplaceAll(oneStep, "%s", m.text())), Key: m.text(),
		Input: &apiv1.Value{Inline: []byte(`"` + m.text() + `"`)},
	}
	spoil(job)
	return c.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		answer, err := api.SubmitJobs(ctx, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
		if err != nil {
			return err
		}
		if n := len(answer.GetResults()); n != 1 {
			return fmt.Errorf("one submitted job got %d results", n)
		}
		if info := answer.GetResults()[0].GetError(); info != nil {
			return &sdk.APIError{Code: info.GetCode(), Message: info.GetMessage(), Leader: info.GetLeader()}
		}
		return nil
	})
}

// opMistake is the operation kind of a mistake. Key is its name, Value its mark, and Answer the
// error code.
const opMistake = "mistake"

// runMistake sends a random invalid request.
func runMistake(ctx context.Context, l *Load, client string, r *rand.Rand, last acknowledgedJob) {
	m := mistakes[r.IntN(len(mistakes))]
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	id := mark(sdk.NewJobID())
	_, _ = l.Ask(history.Op{Client: client, Kind: opMistake, Key: m.name, Value: string(id)}, func(op *history.Op) error {
		err := m.send(call, l.Client, id, last)
		op.Answer = codeOf(err)
		return err
	})
}

// transientCodes are the error codes that say nothing about a request's validity.
var transientCodes = []string{"NOT_LEADER", "NO_LEADER", "OVERLOADED", "OUTCOME_UNKNOWN", ""}

// checkMistakes checks that every mistake was rejected with its code, and that its mark appears in
// no key or value of the final state.
func checkMistakes(e *evidence.Evidence) []evidence.Verdict {
	told := evidence.Verdict{ID: "S10", Rule: "invalid input is rejected with the documented error code"}
	right := evidence.Verdict{ID: "S10", Rule: "a valid submission is never rejected because of another client's invalid input"}
	kept := evidence.Verdict{ID: "S10", Rule: "invalid input leaves no trace in the state"}
	made := map[fsm.JobID]history.Op{}
	for _, op := range e.Ops {
		if op.Kind == "submit" {
			right.Count++
			if op.Outcome == history.Fail && !slices.Contains(transientCodes, op.Answer) {
				right.Violate(fmt.Sprintf("the valid submission with key %s was rejected at %v with %s: %s", op.Key, op.End, op.Answer, op.Error))
			}
		}
		if op.Kind != opMistake {
			continue
		}
		if id, err := fsm.ParseJobID(op.Value); err == nil {
			made[id] = op
			kept.Count++
		}
		i := slices.IndexFunc(mistakes, func(m mistake) bool { return m.name == op.Key })
		switch {
		case i < 0:
			told.Violate(fmt.Sprintf("%s: unknown kind of invalid input", op.Key))
		case op.Outcome == history.OK:
			told.Violate(fmt.Sprintf("%s (%s) was accepted at %v", op.Key, op.Value, op.End))
		case op.Outcome == history.Unknown || slices.Contains(transientCodes, op.Answer):
		case op.Answer != mistakes[i].code:
			told.Violate(fmt.Sprintf("%s (%s) was rejected at %v with %s instead of %s: %s", op.Key, op.Value, op.End, op.Answer, mistakes[i].code, op.Error))
		default:
			told.Count++
		}
	}
	if len(made) == 0 {
		return []evidence.Verdict{told, right, kept}
	}
	var state bytes.Buffer
	if _, err := e.Ledger.Machine.WriteSnapshot(&state); err != nil {
		kept.Violate("cannot read the state: " + err.Error())
	}
	for id, around := range marksIn(state.Bytes(), made) {
		op := made[id]
		kept.Violate(fmt.Sprintf("%s (%s) was answered at %v with %s, but left %q in the state", op.Key, op.Value, op.End, op.Answer, around))
	}
	return []evidence.Verdict{told, right, kept}
}

// markAround is the number of context bytes shown on each side of a mark.
const markAround = 48

// marksIn searches an uncompressed snapshot for marks, in both their text and binary forms.
func marksIn(state []byte, made map[fsm.JobID]history.Op) map[fsm.JobID][]byte {
	found := map[fsm.JobID][]byte{}
	note := func(id fsm.JobID, at, size int) {
		if _, was := found[id]; !was {
			found[id] = state[max(0, at-markAround):min(len(state), at+size+markAround)]
		}
	}
	const textSize = 26
	for at := 0; ; at++ {
		next := bytes.Index(state[at:], []byte(markWord))
		if next < 0 {
			break
		}
		at += next
		from := at + len(markWord)
		if id, err := fsm.ParseJobID(string(state[from:min(len(state), from+textSize)])); err == nil {
			if _, ok := made[id]; ok {
				note(id, at, len(markWord)+textSize)
			}
		}
	}
	// IDs start with a timestamp, so their first four bytes rule out most positions.
	begins := map[[4]byte]bool{}
	for id := range made {
		begins[[4]byte(id[:4])] = true
	}
	for at := 0; at+len(fsm.JobID{}) <= len(state); at++ {
		if !begins[[4]byte(state[at:])] {
			continue
		}
		id := fsm.JobID(state[at : at+len(fsm.JobID{})])
		if _, ok := made[id]; ok {
			note(id, at, len(id))
		}
	}
	return found
}
