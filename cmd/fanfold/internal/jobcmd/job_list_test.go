package jobcmd

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestJobNote_BeginsWithTheReason(t *testing.T) {
	const call = "job 01MBF4Z74EXNTHBNFA83XSB3EZ failed at step "
	for want, job := range map[string]*apiv1.JobStatus{
		"order: ship: no such postcode": {Error: &apiv1.TaskError{Message: call + "order: " + call + "ship: no such postcode"}},
		"RETRY: connection refused": {Activity: &apiv1.Activity{
			State: "RETRY", Detail: "backing off before attempt 2 of 5", LastError: "connection refused",
		}},
		"RETRY: held at entry 3: another step": {Activity: &apiv1.Activity{
			State: "RETRY", Detail: "held at entry 3: another step", LastError: "another step",
		}},
	} {
		if got := jobNote(job); got != want {
			t.Errorf("the note is %q, want %q", got, want)
		}
	}
}
