//go:build full && unix

package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// With Results, Client and Progress, these scenarios check the table in docs/reference/sdks.md.

// The delay that a handler chooses replaces that of the retry policy.
func retryDelay(w *world) {
	w.startWorker()
	j := w.act(action{Do: "later", N: int(time.Hour.Milliseconds()), Text: "busy"}, attempts(2))
	w.wantWaitOfAnHour(j.id, "RETRY")
	j.wantAttempts("ERROR")
}

func scheduling(w *world) {
	w.startReferenceWorker()
	c := w.startClient()
	task := w.prefix + ".verbatim"
	delayed := c.call(request{Op: "submit", Task: task, Input: json.RawMessage("1"), DelayMS: time.Hour.Milliseconds()})
	w.wantWaitOfAnHour(delayed.ID, "SCHEDULED")

	const cron = "7 8 29 2 *"
	c.call(request{Op: "schedule", ID: "leap", Task: task, Input: json.RawMessage("2"), Cron: cron})
	stored, err := w.api.GetSchedule(w.limited(), "leap")
	w.must(err)
	if got := stored.GetSchedule().GetCron(); got != cron {
		w.Errorf("the schedule has the expression %q", got)
	}
	run, err := w.api.TriggerSchedule(w.limited(), "leap", time.Time{})
	w.must(err)
	c.wantResult(run, "2")
}

// Jobs start in the order of their priorities, with the default in the middle.
func priority(w *world) {
	c := w.startClient()
	var jobs [3]*actJob
	for i, level := range []*int{new(9), nil, new(0)} {
		hold := action{ID: fmt.Sprint("hold", i), Do: "hold"}
		q := request{Op: "submit", Task: w.prefix + ".act", Input: json.RawMessage(marshal(hold)), Priority: level}
		jobs[2-i] = &actJob{w: w, id: c.call(q).ID, name: hold.ID}
	}
	w.slots = 1 // so a job that starts out of turn blocks the others
	w.startWorker()
	for _, j := range jobs {
		j.awaitEvents("start")
		j.finish()
	}
}

func rateLimit(w *world) {
	w.startClient().call(request{Op: "limit", Task: w.prefix + ".echo"})
	w.startWorker()
	w.wantWorking()
	w.wantWaitOfAnHour(w.submit("echo", "2"), "THROTTLED")
}

// wantWaitOfAnHour waits until a job has that activity, and checks the stored end of it.
func (w *world) wantWaitOfAnHour(id, activity string) {
	w.Helper()
	var job *apiv1.JobStatus
	w.eventually("the job is in "+activity, func() bool {
		w.must(w.api.Call(w.limited(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.GetJob(ctx, &apiv1.GetJobRequest{Id: id, Namespace: w.namespace})
			if err == nil {
				job = res.GetJob()
			}
			return err
		}))
		return job.GetActivity().GetState() == activity
	})
	wait := time.Duration(job.GetActivity().GetUntilMs()-job.GetCreatedMs()) * time.Millisecond
	if wait.Round(time.Hour) != time.Hour {
		w.Errorf("the job is in %s for %v, want an hour", activity, wait)
	}
}
