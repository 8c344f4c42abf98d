package statusview

import (
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestUnmatched_SaysWhatALimitMayHaveMeant(t *testing.T) {
	workers := []*apiv1.Worker{{
		Kinds:  []*apiv1.TaskKind{{Name: "mail.send"}, {Name: "active_job"}},
		Queues: []*apiv1.QueueSlots{{Queue: "outgoing"}},
	}}
	for limit, want := range map[string]string{
		"TASK mail.send":  "",
		"QUEUE outgoing":  "",
		"TASK mail.sned":  `did you mean "mail.send"?`,
		"TASK Sms":        "limit the class's queue",
		"QUEUE mail.send": `serves queue "mail.send", so the limit may match nothing`,
	} {
		scope, name, _ := strings.Cut(limit, " ")
		got := UnmatchedLimit(&apiv1.Limit{Scope: scope, Name: name}, workers)
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the note is %q, want %q", limit, got, want)
		}
	}
}
