package dashboard

import (
	"context"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (n *node) ReadStream(context.Context, *apiv1.ReadStreamRequest) (*apiv1.ReadStreamResponse, error) {
	return answer(&apiv1.ReadStreamResponse{Events: []*apiv1.StreamEvent{
		{Name: "text", Values: []byte(`["<scr","ipt>"]`)},
		{Name: "numbers", Values: []byte(`[1,2]`)},
		{Name: "text", Withdrawn: []uint64{3}},
		{Name: "text", Values: []byte(`["!"]`)},
	}})
}

func TestJob_ShowsEachStreamAsText(t *testing.T) {
	_, at := serve(t)
	_, body := get(t, at+"job?id="+id)
	for _, want := range []string{">&lt;script&gt;!</pre>", ">1\n2\n</pre>"} {
		if !strings.Contains(body, want) {
			t.Errorf("the page lacks %q:\n%s", want, body)
		}
	}
}
