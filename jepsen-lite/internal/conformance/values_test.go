//go:build full && unix

package conformance

import (
	"encoding/json"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// A value must arrive unchanged. Only an exotic one may instead be rejected with an error.
type value struct {
	doc    string
	exotic bool
}

var values = []value{
	{doc: `null`}, {doc: `false`}, {doc: `0`}, {doc: `""`}, {doc: `[]`}, {doc: `{}`}, {doc: `[null,[],{}]`},
	{doc: `[9007199254740991,-9007199254740991,4294967296]`},
	{doc: `[0.1,-2.5,1.5e-7,5e-324,0.1234567890123456789012]`},
	{doc: `"\u0000\n\"\\ \u2028 <&> é e\u0301 😀 \ud83d\ude00 \ufeff"`},
	{doc: `["123","null","NaN","2026-01-02T03:04:05Z","aGk=","9007199254740993"]`},
	{doc: `{"":1,"a":2,"A":3,"1":4,"a.b":5,"é":null}`},
	{doc: `{"__proto__":{"admin":true},"constructor":1,"toJSON":2,"then":3,"json_class":"String"}`},
	{doc: strings.Repeat(`[{"a":`, 60) + "1" + strings.Repeat("}]", 60)},
	{doc: `9007199254740993`, exotic: true},
	{doc: `{"id":[9223372036854775807,-9223372036854775808]}`, exotic: true},
	{doc: `18446744073709551615`, exotic: true},
	{doc: `123456789012345678901234567890`, exotic: true},
	{doc: `[1e21,1.7976931348623157e308]`, exotic: true},
	{doc: `1e400`, exotic: true},
	{doc: strings.Repeat("[", 900) + strings.Repeat("]", 900), exotic: true},
}

// sameJSON reports whether two documents have the same value. A number that is written with a
// fraction or an exponent may have been rounded to the nearest float64.
func sameJSON(want, got string) bool {
	if want == got {
		return true
	}
	var a, b any
	return decodeExactly(want, &a) == nil && decodeExactly(got, &b) == nil && sameValue(a, b)
}

func decodeExactly(doc string, into *any) error {
	d := json.NewDecoder(strings.NewReader(doc))
	d.UseNumber()
	return d.Decode(into)
}

func sameValue(want, got any) bool {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		return ok && maps.EqualFunc(want, got, sameValue)
	case []any:
		got, ok := got.([]any)
		return ok && slices.EqualFunc(want, got, sameValue)
	case json.Number:
		got, ok := got.(json.Number)
		return ok && sameNumber(want, got)
	}
	return want == got
}

func sameNumber(want, got json.Number) bool {
	if rounded, err := want.Float64(); err == nil && strings.ContainsAny(want.String(), ".eE") {
		f, err := got.Float64()
		return err == nil && f == rounded
	}
	a, _ := new(big.Rat).SetString(want.String())
	b, ok := new(big.Rat).SetString(got.String())
	return ok && a.Cmp(b) == 0
}

func TestSameJSON(t *testing.T) {
	for _, c := range []struct {
		want, got string
		same      bool
	}{
		{`{"a":1,"b":"é"}`, `{"b": "\u00e9", "a": 1.0}`, true},
		{`0.1234567890123456789012`, `0.12345678901234568`, true},
		{`9007199254740993`, `9007199254740992`, false},
		{`1e400`, `null`, false},
		{`1`, `"1"`, false},
		{`{"a":null}`, `{}`, false},
		{`null`, ``, false},
		{`"a"`, `["a"]`, false},
	} {
		if sameJSON(c.want, c.got) != c.same {
			t.Errorf("sameJSON(%s, %s) is %v", c.want, c.got, !c.same)
		}
	}
}

// wantUnchanged checks the job that should return v.
func (w *world) wantUnchanged(v value, job, route string) {
	w.Helper()
	got, failure := w.await(job)
	if failure != nil && !v.exotic {
		w.Errorf("%s: %.100s is rejected: %.300v", route, v.doc, failure)
	} else if failure == nil && !sameJSON(v.doc, got) {
		w.Errorf("%s: %.100s has become %.100s", route, v.doc, got)
	}
}

func workerValues(w *world) {
	w.startWorker()
	for _, v := range values {
		w.wantUnchanged(v, w.submit("echo", v.doc), "through the worker")
	}
}

func clientValues(w *world) {
	w.startReferenceWorker()
	c := w.startClient()
	for _, v := range values {
		if job := c.relay(v, w.prefix+".verbatim"); job != "" {
			w.wantUnchanged(v, job, "through the client")
		}
	}
}

// relay has the client read a value as a job's result, and submit it to a task. It returns "" if
// the client has rejected the value.
func (c *clientProcess) relay(v value, task string) (job string) {
	c.w.Helper()
	c.send(request{Op: "relay", ID: c.w.submit("verbatim", v.doc), Task: task})
	r := c.receive()
	if r.Error != nil && !v.exotic {
		c.w.Errorf("the %s client rejects %.100s: %.300v", c.w.driver.name, v.doc, r.Error)
	}
	return r.ID
}

// Every client sends the values to every worker, and a workflow passes them through all workers.
func TestValues_PassBetweenLanguages(t *testing.T) {
	all := drivers(t)
	node := sharedNode(t)
	var everyone []*world
	for _, d := range all {
		d.lacks = append(slices.Clip(d.lacks), namespaces) // they meet in the default namespace
		w := newWorld(t, d, node)
		w.startWorker()
		everyone = append(everyone, w)
	}
	for _, from := range everyone {
		if !from.driver.has(client) {
			continue
		}
		from.startReferenceWorker()
		c := from.startClient()
		for _, to := range everyone {
			for _, v := range values {
				if job := c.relay(v, to.prefix+".echo"); job != "" && !firstAttemptRejects(to, v, job) {
					to.wantUnchanged(v, job, "from "+from.driver.name+" to "+to.driver.name)
				}
			}
		}
	}

	chain := sdk.NewWorkflow("chain", func(doc sdk.Ref[json.RawMessage]) sdk.Ref[json.RawMessage] {
		for _, w := range everyone {
			doc = sdk.Then(doc, sdk.Declare[json.RawMessage, json.RawMessage](w.prefix+".echo", sdk.NoRetry()))
		}
		return doc
	})
	w := everyone[0]
	for _, v := range values {
		job, err := chain.Submit(w.limited(), w.api, json.RawMessage(v.doc))
		w.must(err)
		w.wantUnchanged(v, job.ID(), "through all workers")
	}
}

// firstAttemptRejects reports whether the first attempt with an exotic value has failed. A driver
// submits with the default retry policy, which would take long to give up.
func firstAttemptRejects(w *world, v value, job string) (rejected bool) {
	if !v.exotic {
		return false
	}
	w.eventually("the first attempt has ended", func() bool {
		for a, err := range w.api.Attempts(w.limited(), job, sdk.AttemptFilter{}) {
			w.must(err)
			if rejected = a.State == "ERROR"; rejected || a.State == "SUCCESS" {
				return true
			}
		}
		return false
	})
	return rejected
}
