package strictjson

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestUnmarshal_WhatIsNotKnownIsNamed(t *testing.T) {
	for body, want := range map[string]string{
		`{"force":true,"filter":{"workflows":"a"},"action":"x"}`: `unknown field "workflows": did you mean "workflow"?`,
		`{"Filter":{}}`:             `unknown field "Filter": did you mean "filter"?`,
		`{"elsewhere":1}`:           `unknown field "elsewhere": BulkOperation has `,
		``:                          "empty",
		`{"force":true,}`:           "line 1:15",
		"{\"filter\":{\n \"a\" 1}}": "not JSON (line 2:6)",
		`[]`:                        "unexpected token [",
		`{"force":"yes"}`:           "force",
		strings.Repeat(`{"filter":`, 20) + "1" + strings.Repeat("}", 20): "unknown field",
		strings.Repeat(`{"filter":`, 20):                                 "unexpected end",
	} {
		err := Codecs()[0].Unmarshal([]byte(body), new(apiv1.BulkOperation))
		if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), "\u00a0", " "), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}

func TestUnmarshal_ATextAloneIsAskedForInBase64(t *testing.T) {
	err := Codecs()[0].Unmarshal([]byte(`{"inline":"hello"}`), new(apiv1.Value))
	if err == nil || !strings.Contains(err.Error(), "decoded as base64") {
		t.Error(err)
	}
}

func TestUnmarshal_DocumentsStandAsTheyAre(t *testing.T) {
	want := &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{
		Graph: []byte(`{"steps": [1]}`), Input: &apiv1.Value{Inline: []byte(`[1, {"a":"\u00e9"}]`)}, NotBeforeMs: 5,
	}}}
	for _, body := range []string{
		`{"jobs":[{"graph":{"steps": [1]},"input":{"inline":[1, {"a":"\u00e9"}]},"not_before_ms":5}]}`,
		"\xef\xbb\xbf" + ` { "jobs" : [ { "graph" : "eyJzdGVwcyI6IFsxXX0=", "input":{"inline":[1, {"a":"\u00e9"}]},"notBeforeMs":"5"}]}`,
	} {
		got := new(apiv1.SubmitJobsRequest)
		if err := Codecs()[1].Unmarshal([]byte(body), got); err != nil {
			t.Errorf("%s: %v", body, err)
		}
		if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
			t.Errorf("%s: -want +got\n%s", body, diff)
		}
	}
}

func TestMarshal_IsReadAgain(t *testing.T) {
	want := &apiv1.BulkOperation{All: true, Action: "RETRY"}
	c, got := Codecs()[0], new(apiv1.BulkOperation)
	b, err := c.Marshal(want)
	if err == nil {
		err = c.Unmarshal(b, got)
	}
	if err != nil || !proto.Equal(want, got) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestSnake_WritesTheNamesOfTheCommandLine(t *testing.T) {
	job := &apiv1.JobStatus{CreatedMs: 7}
	for codec, want := range map[Codec]string{Codecs()[0]: `"createdMs"`, Snake(): `"created_ms"`} {
		if text, err := codec.Marshal(job); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: %s, %v", codec.Name(), text, err)
		}
	}
}
