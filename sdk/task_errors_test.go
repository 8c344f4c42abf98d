package sdk

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestErrorType_NamesTheTellingType(t *testing.T) {
	deep := &json.SyntaxError{}
	for _, c := range []struct {
		err  error
		want string
	}{
		{context.Canceled, "*errors.errorString"},
		{Permanent(deep), "*json.SyntaxError"},
		{RetryAfter(wrap{deep}, 1), "sdk.wrap"},
		{&PanicError{Value: 1}, "*sdk.PanicError"},
	} {
		if got := errorType(c.err); got != c.want {
			t.Errorf("type of %v: got %s, want %s", c.err, got, c.want)
		}
	}
}

type wrap struct{ error }

func TestJobError_NamesAFoldNodeByLevelAndIndex(t *testing.T) {
	err := &JobError{Job: "J", State: Failure, Step: "sum", Shard: dag.Node{Level: 1}.Shard(), Message: "overflow"}
	if want := "job J failed at step sum[level 1, node 0]: overflow"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
