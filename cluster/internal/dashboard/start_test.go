package dashboard

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestStart_SubmitsTheNameOnceForTwoClicks(t *testing.T) {
	n, at := serve(t)
	if _, body := get(t, at+"start"); !strings.Contains(body, "workflow=%3Cscript") {
		t.Errorf("the registered name is not offered:\n%s", body)
	}
	const page = "form?do=task.run&workflow=mail"
	for _, clicks := range []int{2, 1} {
		_, body := get(t, at+page)
		for range clicks {
			form := formOf(body)
			form.Set("do", "task.run")
			if status, _, body := submit(t, at, page, form); status != http.StatusSeeOther {
				t.Fatalf("got status %d:\n%s", status, body)
			}
		}
	}
	first, second, later := n.submitted[0], n.submitted[1], n.submitted[2]
	if first.GetWorkflow() != "mail" || first.GetGraph() != nil {
		t.Errorf("got the job %v, want only the name mail", first)
	}
	if first.GetId() == "" || first.GetId() != second.GetId() {
		t.Errorf("two clicks have the IDs %q and %q, want one", first.GetId(), second.GetId())
	}
	if later.GetId() == first.GetId() {
		t.Error("a new page has repeated the ID")
	}
}

func TestRunAgain_RejectsACompensationJob(t *testing.T) {
	n, at := serve(t)
	status, _, body := submit(t, at, "queues", url.Values{"do": {"job.again"}, "name": {id}})
	if status != http.StatusConflict || !strings.Contains(body, "compensation job cannot") || len(n.done) > 0 {
		t.Errorf("got status %d and the calls %q:\n%s", status, n.done, body)
	}
}

func TestWithoutCommands_KeepsAdviceThatHasNoControl(t *testing.T) {
	const advice = "Item 3 has failed. The commands are `fanfold job set J --tolerate 1` and `fanfold submit -i ITEM`"
	if got := withoutCommands(advice); got != advice {
		t.Errorf("got %q, want all of it", got)
	}
}
