package apiclient

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestSubmit_ALostResponseNamesTheJob(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}))
	defer server.Close()
	c := New([]string{server.Listener.Addr().String()})
	for key, want := range map[string]string{"": "with --id J", "k": "with the same --key"} {
		_, err := c.Submit(t.Context(), &apiv1.Job{Id: "J", Key: key})
		code, hint := exit.Of(err)
		if code != exit.Unavailable || !strings.HasSuffix(hint, want) || !strings.Contains(err.Error(), "job J may") {
			t.Errorf("key %q: %v; exit code %d, hint %q", key, err, code, hint)
		}
	}
	_, err := c.Submit(t.Context(), &apiv1.Job{Id: "J", Options: &apiv1.JobOptions{Unique: &apiv1.Unique{}}})
	if _, hint := exit.Of(err); !strings.Contains(hint, "can still create one") {
		t.Errorf("with a unique key, the hint is %q", hint)
	}
	server.Close()
	if _, err := c.Submit(t.Context(), &apiv1.Job{Id: "J"}); err == nil || strings.Contains(err.Error(), "may exist") {
		t.Errorf("a request that was never sent: %v", err)
	}
}
