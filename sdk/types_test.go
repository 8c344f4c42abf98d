package sdk

import (
	"context"
	"encoding/json"
	"testing"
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

func TestClip_KeepsValidUTF8(t *testing.T) {
	if got := clip("aé\xff", 2); got != "a" {
		t.Errorf("got %q", got)
	}
}
