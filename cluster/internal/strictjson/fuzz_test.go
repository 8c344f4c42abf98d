package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Only valid JSON is accepted, whatever protojson accepts decodes the same, and decoded messages
// round-trip.
func FuzzUnmarshal(f *testing.F) {
	testrun.FuzzBatch{Mutations: 5000, Seeds: testrun.FuzzSeeds(
		`{"jobs":[{"graph":{"v":1,"name":"w","steps":[{"name":"a","kind":"task","task":"t","input":{"op":"input"}}]},`+
			`"input":{"inline":[1,{"a":"\u00e9"}]},"not_before_ms":5}]}`,
		"\ufeff"+`{"jobs":[{"graph":"eyJzdGVwcyI6IFsxXX0=","input":{"inline":true},"notBeforeMs":"5"}, {}]}`,
		`{"jobs":[{"key":"k","input":{"blob":{"id":"AAAA","size":7}}},{"input":{"inline":"MQ=="}},{"input":null}]}`,
	)}.Fuzz(f, func(t *testing.T, body []byte) {
		var got, theirs, again apiv1.SubmitJobsRequest
		err := Snake().Unmarshal(body, &got)
		valid := json.Valid(bytes.TrimPrefix(body, []byte("\ufeff")))
		if valid && protojson.Unmarshal(body, &theirs) == nil && (err != nil || !proto.Equal(&got, &theirs)) {
			t.Fatalf("%v, %v; the library reads %v", &got, err, &theirs)
		}
		if err != nil {
			return
		}
		written, err := Snake().Marshal(&got)
		if err = errors.Join(err, Snake().Unmarshal(written, &again)); err != nil || !valid || !proto.Equal(&got, &again) {
			t.Fatalf("%v came back as %v, %v; JSON: %t", &got, &again, err, valid)
		}
	})
}
