package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestAnnounce_CarriesTheScopeAndNameOfItsToken(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mailer", fsm.RoleWork, nil, []string{"mail"})
	poll := func(token, queue, defaults string) {
		hello := helloTo(queue, 0)
		hello.Kinds[0].Defaults = defaults
		if _, err := clientAs(w.follower.url, token).PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: hello}); err != nil {
			t.Fatal(err)
		}
	}
	poll("root", "pay", "")
	poll("mailer", "mail", `{"queue":"mail","job_timeout_ms":1}`)
	for queue, want := range map[string]int64{"": 0, "pay": 0, "mail": 1} {
		if o, _ := w.m.Declarations().ForQueues("default")("a", queue); o.JobTimeoutMS != want || o.Queue != "" {
			t.Errorf("a job in the queue %q gets %+v", queue, o)
		}
	}
	want := []string{`mailer default SetTaskDefaults worker="w" changed=1 scope=mail a={"job_timeout_ms":1}`}
	if got := w.audit(&apiv1.ListAuditRequest{Call: "SetTaskDefaults"}); !slices.Equal(got, want) {
		t.Errorf("audited: %s", strings.Join(got, "\n"))
	}
}
