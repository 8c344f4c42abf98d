package api

import (
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The string "true" instead of the boolean would count as a "no".
func TestSignal_AValueThatCannotDecideIsRefused(t *testing.T) {
	w := newServerWorld(t)
	job, api := ulid.Make().String(), clientAs(w.follower.url, "root")
	if _, err := api.SubmitJobs(t.Context(),
		&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{Id: job, Input: &apiv1.Value{Inline: []byte(`{"id": 7}`)}, Graph: []byte(
			`{"v": 1, "name": "refund", "output": {"op": "step", "step": "pay"}, "steps": [
			{"name": "said", "kind": "signal", "task": "said", "input": {"op": "input"}, "options": {"subject": "/id"}},
			{"name": "pay", "kind": "task", "task": "pay", "input": {"op": "input"},
			"when": [{"of": {"op": "pick", "of": {"op": "step", "step": "said"}, "at": "/value/yes"}, "is": [true]}]}]}`)}}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		to   *apiv1.SendSignalRequest
		want string
	}{
		{&apiv1.SendSignalRequest{Id: job, Value: []byte(`{"yes": "true"}`)}, "its field yes must be true or false"},
		{&apiv1.SendSignalRequest{Subject: "7", Value: []byte(`true`)}, "must be an object"},
		{&apiv1.SendSignalRequest{Subject: "7"}, "must be an object"},
		{&apiv1.SendSignalRequest{Subject: "7", Value: []byte(`{"yes": false}`)}, ""},
	} {
		c.to.Name = "said"
		res, err := api.SendSignal(t.Context(), c.to)
		switch {
		case c.want == "" && (err != nil || res.GetId() != job):
			t.Errorf("%v: %v, %v", c.to, res, err)
		case c.want != "" && (connect.CodeOf(err) != connect.CodeInvalidArgument || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%v: %v", c.to, err)
		}
	}
}
