package api

import (
	"fmt"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const twoSteps = `{"v":1,"name":"order","steps":[
	{"name":"pay","kind":"task","task":"a","input":{"op":"input"}},
	{"name":"ship","kind":"task","task":"a","input":{"op":"step","step":"pay"}}],
	"output":{"op":"step","step":"ship"}}`

// rerunWorld is a cluster at the newest version.
type rerunWorld struct{ *serverWorld }

func newRerunWorld(t *testing.T) rerunWorld {
	return rerunWorld{newServerWorld(t)}
}

func (w rerunWorld) start(options *apiv1.JobOptions) string {
	w.t.Helper()
	res, err := w.client.SubmitJobs(w.t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{
		{Graph: []byte(twoSteps), Input: &apiv1.Value{Inline: []byte("1")}, Options: options}}})
	if err != nil || res.GetResults()[0].GetError() != nil {
		w.t.Fatalf("%v, %v", res, err)
	}
	return res.GetResults()[0].GetId()
}

func (w rerunWorld) cancel(id string) {
	w.t.Helper()
	if _, err := w.client.CancelJob(w.t.Context(), &apiv1.CancelJobRequest{Id: id}); err != nil {
		w.t.Fatal(err)
	}
}

// preview asks the follower, which must forward the call.
func (w rerunWorld) preview(id string, fork *apiv1.ForkPreview) (string, error) {
	res, err := w.other.PreviewRerun(w.t.Context(), &apiv1.PreviewRerunRequest{Id: id, Fork: fork})
	if err != nil {
		return "", err
	}
	var plan []string
	for _, s := range res.GetSteps() {
		plan = append(plan, s.GetName()+":"+s.GetAction())
	}
	return strings.Join(plan, " "), nil
}

func wantSameRefusal(t *testing.T, dry, actual error, code string) {
	t.Helper()
	if a, b := wantCode(t, dry, code).GetMessage(), wantCode(t, actual, code).GetMessage(); a != b {
		t.Errorf("the dry run says %q, the call itself %q", a, b)
	}
}

func TestPreviewRerun_ListsStepsAndChangesNothing(t *testing.T) {
	w := newRerunWorld(t)
	id := w.start(nil)
	worker, _ := w.work(testHello(1))
	worker.send(result(worker.assignment(), "2"))
	worker.assignment()
	w.cancel(id)
	for _, c := range []struct {
		fork *apiv1.ForkPreview
		want string
	}{
		{nil, "pay:KEEP ship:RESUME"},
		{&apiv1.ForkPreview{}, "pay:RUN ship:RUN"},
		{&apiv1.ForkPreview{From: "pay"}, "pay:RUN ship:RUN"},
		{&apiv1.ForkPreview{From: "ship"}, "pay:KEEP ship:RUN"},
	} {
		if got, err := w.preview(id, c.fork); got != c.want || err != nil {
			t.Errorf("fork %v: %q, %v; want %q", c.fork, got, err, c.want)
		}
	}
	res, err := w.client.ListJobs(t.Context(), &apiv1.ListJobsRequest{})
	if err != nil || len(res.GetJobs()) != 1 || res.GetJobs()[0].GetState() != "CANCELED" {
		t.Errorf("after the dry runs: %v, %v", res, err)
	}
}

func TestPreviewRerun_IsRejectedLikeTheRetry(t *testing.T) {
	w := newRerunWorld(t)
	unique := &apiv1.JobOptions{Unique: &apiv1.Unique{Key: "k"}}
	displaced := w.start(unique)
	w.cancel(displaced)
	running := w.start(unique)
	for id, code := range map[string]string{
		running: "NOT_ENDED", displaced: "EXISTS", "01ARZ3NDEKTSV4RRFFQ69G5FAV": "NOT_FOUND", "x": "INVALID",
	} {
		_, dry := w.preview(id, nil)
		_, actual := w.client.RetryJob(t.Context(), &apiv1.RetryJobRequest{Id: id})
		wantSameRefusal(t, dry, actual, code)
	}
}

func TestPreviewRerun_IsRejectedLikeTheFork(t *testing.T) {
	w := newRerunWorld(t)
	id := w.start(nil)
	for i, c := range []struct {
		fork *apiv1.ForkPreview
		code string
	}{
		{&apiv1.ForkPreview{From: "nothing"}, "NOT_FOUND"},
		{&apiv1.ForkPreview{From: "ship", Input: &apiv1.Value{Inline: []byte("{")}}, "INVALID"},
		{&apiv1.ForkPreview{From: "ship", Results: map[string][]byte{"pay": []byte("{")}}, "INVALID"},
		{&apiv1.ForkPreview{From: "pay", Results: map[string][]byte{"ship": []byte("1")}}, "INVALID"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			_, dry := w.preview(id, c.fork)
			_, actual := w.client.ForkJob(t.Context(), &apiv1.ForkJobRequest{
				Id: id, From: c.fork.GetFrom(), Input: c.fork.GetInput(), Results: c.fork.GetResults()})
			wantSameRefusal(t, dry, actual, c.code)
		})
	}
}
