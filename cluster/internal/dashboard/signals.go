package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/signalform"
	"github.com/fanfold/fanfold/cluster/internal/signalcheck"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// signalWait is a step that waits for a signal.
type signalWait struct {
	Signal           string
	SinceMs, UntilMs int64 // 0 if unknown
	signalform.Form
}

// maxSignalWaits limits the waiting steps that a page shows.
const maxSignalWaits = 5

func (d *dashboard) waits(ctx context.Context, job *apiv1.JobStatus) (all []signalWait) {
	for _, s := range job.GetSteps() {
		if s.GetKind() != "signal" || s.GetState() != "WAITING" || len(all) == maxSignalWaits {
			continue
		}
		one := signalWait{Signal: s.GetTask(), UntilMs: s.GetDueMs()}
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{
			Id: job.GetId(), Namespace: job.GetNamespace(), Step: s.GetName(),
		})
		if err == nil && len(why.GetReasons()) > 0 {
			one.SinceMs = why.GetReasons()[0].GetSinceMs()
		}
		all = append(all, one)
	}
	return all
}

// maxSignalReaders limits the tasks that a page asks about.
const maxSignalReaders = 20

// fillSignalForms gives each wait the initial texts of its forms.
func (d *dashboard) fillSignalForms(ctx context.Context, job *apiv1.JobStatus, waits []signalWait) {
	if len(waits) == 0 {
		return
	}
	graph, err := d.graphOf(ctx, job)
	if err != nil {
		return // the forms say that the type is unknown
	}
	examples := map[string]string{}
	inputOf := func(task string) string {
		if _, known := examples[task]; !known && len(examples) < maxSignalReaders {
			examples[task] = d.exampleInput(ctx, job, task)
		}
		return examples[task]
	}
	for i := range waits {
		signal := waits[i].Signal
		waits[i].Form = signalform.Infer(graph, signal, d.declaredExample(ctx, job, graph, signal), inputOf)
	}
}

// declaredExample returns "" unless the workers of a job's tasks agree on a signal's type.
func (d *dashboard) declaredExample(ctx context.Context, job *apiv1.JobStatus, graph *dag.Graph, signal string) string {
	q := &apiv1.DescribeSignalRequest{Namespace: job.GetNamespace(), Name: signal, Version: job.GetVersion()}
	q.Tasks = signalcheck.Readers(graph, maxSignalReaders)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	res, _ := call(ctx, d.api.DescribeSignal, q) // there may be no leader, or one before 0.6
	return res.GetExample()
}

// exampleInput returns "" unless a worker has registered the task under its own name.
func (d *dashboard) exampleInput(ctx context.Context, job *apiv1.JobStatus, task string) string {
	res, err := call(ctx, d.api.GetWorkflow, &apiv1.GetWorkflowRequest{
		Namespace: job.GetNamespace(), Name: task, Version: job.GetVersion(), Consistency: stale,
	})
	if err != nil || !res.GetWorkflow().GetTask() {
		return ""
	}
	return res.GetWorkflow().GetExample()
}

// Fields returns the initial fields of the forms, as a rejected form would bring them back.
func (w signalWait) Fields(job string) url.Values {
	return url.Values{
		"name": {job}, "signal": {w.Signal}, "example": {w.Example}, "input": {w.Example}, "answers": {w.Answers},
		"partial": {strconv.FormatBool(w.Partial)},
	}
}

// checkSignalFields compares a value with the example that its form started from. The example may
// lack fields of the real type, so the user can overrule the check.
func checkSignalFields(form url.Values, value []byte) error {
	if form.Has("unchecked") {
		return nil
	}
	return signalcheck.Fields(form.Get("example"), value)
}

// sendSignal sends a signal to a job.
func sendSignal(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	value, err := inputField(form)
	if err != nil {
		return "", err
	}
	if err := checkSignalFields(form, value); err != nil {
		return "", fmt.Errorf("the signal was not sent: %w", err)
	}
	_, err = call(ctx, api.SendSignal, &apiv1.SendSignalRequest{
		Namespace: form.Get("namespace"), Id: form.Get("name"), Name: form.Get("signal"), Value: value, By: actionReason,
	})
	return "", err
}
