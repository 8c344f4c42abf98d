package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ValidJSON agrees with encoding/json on mutated documents. A document that only ValidJSON accepts
// would fail in a worker.
func TestValidJSON_IsThatOfEncodingJSON(t *testing.T) {
	documents := []string{
		`{"id":1,"at":-0.5e+10,"s":"a\u00e9\n\"\\ \ud83d","n":null,"l":[true,false,[]],"o":{}}`,
		` [ 1 , 2.0 , "x" , {"a" : {"b" : [ ] } } ] `, `"é\t"`, `"a long and plain string"`, `-12.5E-3`, `0`, `null`, "",
	}
	valid := 0
	testrun.Check(t, func(t *rapid.T) {
		doc := []byte(rapid.SampledFrom(documents).Draw(t, "document"))
		for range rapid.IntRange(0, 3).Draw(t, "changes") {
			at := rapid.IntRange(0, len(doc)).Draw(t, "at")
			b := rapid.SampledFrom([]byte("{}[]\",:\\u0123eE+-. \t\n\r/ntf\x00\x1f\x7f\xff\xc3")).Draw(t, "byte")
			switch rapid.IntRange(0, 2).Draw(t, "how") {
			case 0:
				doc = append(doc[:at:at], append([]byte{b}, doc[at:]...)...)
			case 1:
				doc = doc[:at]
			default:
				if at < len(doc) {
					doc[at] = b
				}
			}
		}
		want := json.Valid(doc)
		if want {
			valid++
		}
		if got := convert.ValidJSON(doc); got != want {
			t.Fatalf("%q: %v, and encoding/json says %v", doc, got, want)
		}
	})
	if valid == 0 {
		t.Error("no document was valid: the test does not test")
	}
}

// ValidJSON has the depth limit of encoding/json, and no document overflows the stack.
func TestValidJSON_OfLongDocuments(t *testing.T) {
	text := strings.Repeat("x", 3*convert.NestingMax)
	for _, doc := range []string{
		`"` + text + `"`, `"` + text, `["` + text + `",{}]`, `["` + text + `",{]`,
		strings.Repeat("[", convert.NestingMax) + strings.Repeat("]", convert.NestingMax),
		strings.Repeat("[", convert.NestingMax+1) + strings.Repeat("]", convert.NestingMax+1),
		strings.Repeat("[", 8<<20), `[` + strings.Repeat(`{"a":[]},`, convert.NestingMax) + `1]`,
	} {
		if got, want := convert.ValidJSON([]byte(doc)), json.Valid([]byte(doc)); got != want {
			t.Errorf("%.20s... of %d bytes: %v, and encoding/json says %v", doc, len(doc), got, want)
		}
	}
}

// The API has exactly the state machine's counters, under the same names.
func TestCounters_NoneIsForgotten(t *testing.T) {
	var c fsm.Counters
	from := reflect.ValueOf(&c).Elem()
	for i := range from.NumField() {
		from.Field(i).SetUint(uint64(i + 1))
	}
	to := reflect.ValueOf(convert.Counters(c)).Elem()
	for i := range from.NumField() {
		name := from.Type().Field(i).Name
		f := to.FieldByName(name)
		if !f.IsValid() || f.Uint() != uint64(i+1) {
			t.Errorf("the API's Counters do not say %s", name)
		}
	}
	said := convert.Counters(c).ProtoReflect().Descriptor().Fields().Len()
	if said != from.NumField() {
		t.Errorf("the API has %d counters, the state machine %d", said, from.NumField())
	}
}

// A time in seconds would be read as 1970, so a job for the year 2027 would start at once.
func TestInstants_SecondsAreRefused(t *testing.T) {
	const seconds = 1_798_000_000
	w := newServerWorld(t)
	refusals := map[string]error{}
	ask := func(name string, call func() error) { refusals[name] = call() }
	submit := func(j *apiv1.Job) func() error {
		return func() error {
			j.Graph = testGraph(t, "a")
			res, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{j}})
			if err != nil || res.GetResults()[0].GetError() == nil {
				return err
			}
			return wireError(res.GetResults()[0].GetError())
		}
	}
	ask("not_before_ms", submit(&apiv1.Job{NotBeforeMs: seconds}))
	ask("start_by_ms", submit(&apiv1.Job{Options: &apiv1.JobOptions{StartByMs: seconds}}))
	ask("since_ms", func() error {
		_, err := w.client.ListDead(t.Context(), &apiv1.ListDeadRequest{Filter: &apiv1.DeadFilter{SinceMs: seconds}})
		return err
	})
	ask("end_ms", func() error {
		_, err := w.client.SetSchedule(t.Context(), &apiv1.SetScheduleRequest{Schedule: &apiv1.Schedule{
			Name: "s", EveryMs: 60_000, Graph: testGraph(t, "a"), EndMs: seconds}})
		return err
	})
	ask("from_ms", func() error {
		_, err := w.client.PreviewSchedule(t.Context(), &apiv1.PreviewScheduleRequest{
			What: &apiv1.PreviewScheduleRequest_Schedule{Schedule: &apiv1.Schedule{EveryMs: 60_000}}, FromMs: seconds,
		})
		return err
	})
	ask("expires_ms", func() error {
		_, err := w.client.CreateBatch(t.Context(), &apiv1.CreateBatchRequest{ExpiresMs: seconds})
		return err
	})
	for name, err := range refusals {
		if info := wantCode(t, err, "INVALID"); !strings.Contains(info.GetMessage(),
			name+" is 1798000000, which is in the year 1970: expected milliseconds; read as seconds, it would be 2026-12-") {
			t.Error(info.GetMessage())
		}
	}
}

// A derived key is based on the JSON value, whether the client or the server derives it. The key of
// the bytes goes with it, because older jobs hold that one. A cluster at version 1 knows only the
// key of the bytes.
func TestUniqueOf_DerivedKeys(t *testing.T) {
	const doc, other = `{"b":2.0, "a":"&"}`, `{"a":"\u0026","b":2}`
	bytes, value := portable.InputKeyOfBytes([]byte(doc)), portable.InputKeyOfBytes([]byte(other))
	inline := &fsmpb.Value{Inline: []byte(doc)}
	blob := &fsmpb.Value{Blob: &fsmpb.Blob{Sha256: []byte{0xab}}}
	for name, c := range map[string]struct {
		u          *apiv1.Unique
		input      *fsmpb.Value
		key, value string
	}{
		"the server":                 {&apiv1.Unique{}, inline, bytes, value},
		"a program of before":        {&apiv1.Unique{Key: bytes, Derived: true}, inline, bytes, value},
		"one that encodes its input": {&apiv1.Unique{Key: "k", Derived: true}, inline, "k", ""},
		"the same, of today":         {&apiv1.Unique{Key: "k", Derived: true, ByValue: "v"}, inline, "k", "v"},
		"an uploaded input":          {&apiv1.Unique{ByValue: "v"}, blob, "ab", "v"},
		"a given key":                {&apiv1.Unique{Key: "k", ByValue: "v"}, inline, "k", ""},
	} {
		got, err := convert.ParseUnique(c.u, c.input)
		if err != nil || got.Key != c.key || got.ByValue != c.value {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	if _, err := convert.ParseUnique(&apiv1.Unique{ByValue: strings.Repeat("x", convert.NameMax+1)}, inline); err == nil {
		t.Error("a key of any length is taken")
	}
}
