package statusview

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestInputChecker_ComparesMembers(t *testing.T) {
	const example = `{"dry_run":false,"lines":[{"Cents":0}],"tags":{},"raw":null,"src":` + mapreduce.SourceExample + `}`
	c := InputChecker{GetWorkflow: func(q *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
		if q.Name == "unreachable" {
			return nil, connect.NewError(connect.CodeUnavailable, nil)
		}
		return &apiv1.GetWorkflowResponse{Workflow: &apiv1.Workflow{Example: example}}, nil
	}}
	c.IsTransient = func(error) bool { return true }
	for _, test := range []struct{ name, old, input, want string }{
		{input: `{"dryrun":true}`, want: `no member "dryrun": did you mean "dry_run"?`},
		{input: `{"lines":[{"Cents":1},{"Cent":1}]}`, want: `no member "lines.Cent"`},
		{input: `{"DRY_RUN":true,"tags":{"a":1},"raw":{"b":1},"src":{"format":"csv"}}`, want: "<nil>"},
		{old: `{"note":1}`, input: `{"Note":2}`, want: "<nil>"},
		{old: `{"note":1}`, input: `{}`, want: "<nil>"},
		{old: `{"Dry_Run":true}`, input: `{}`, want: `lacks "dry_run"`},
		{old: `{"dry_run":true}`, input: `null`, want: `lacks "dry_run"`},
		{old: `{"lines":[{"Cents":1}]}`, input: `{"lines":[{}]}`, want: `lacks "lines.Cents"`},
		{old: `{"lines":[{"Cents":1},{}]}`, input: `{"lines":[{}]}`, want: "<nil>"},
		{old: `{"lines":[{"Cents":1}]}`, input: `{"lines":[]}`, want: "<nil>"},
		{old: `{"$encoded":"aes"}`, input: `{}`, want: "plain text"},
		{old: `{"$encoded":"aes"}`, input: `{"$encoded":"aes"}`, want: "<nil>"},
		{name: "unreachable", input: `{}`, want: "unavailable"},
	} {
		err := c.Check(TypedInput{Name: cmp.Or(test.name, "task"), Old: []byte(test.old), Input: []byte(test.input)})
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s after %s: got %v, want %s", test.input, test.old, err, test.want)
		}
	}
}
