package dashboard

import (
	"context"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// rerunNode answers dry runs with a plan that shows what it was asked.
type rerunNode struct {
	*node
	refusal   error
	questions []*apiv1.Question
	answers   *apiv1.Answers // of the latest action
}

func (n *rerunNode) PreviewRerun(_ context.Context, r *apiv1.PreviewRerunRequest) (*apiv1.PreviewRerunResponse, error) {
	if n.refusal != nil {
		return nil, n.refusal
	}
	if r.GetRetryFrom() != "" && r.GetFork() == nil {
		return answer(&apiv1.PreviewRerunResponse{
			Warnings: []string{"repeats " + evil}, Signals: []string{"approved " + evil}, Questions: n.questions,
		})
	}
	steps := []*apiv1.RerunStep{{Name: "pay", Action: "KEEP", Reason: "it succeeded"}}
	switch fork := r.GetFork(); {
	case fork == nil:
		steps = append(steps, &apiv1.RerunStep{Name: "ship", Action: "RESUME", Reason: evil, Steps: []*apiv1.RerunStep{
			{Name: "pack", Action: "RESUME", Reason: "it did not finish", Items: 4, ItemsKept: 3},
		}})
	case fork.GetInput() != nil:
		steps = append(steps, &apiv1.RerunStep{Name: fork.GetFrom(), Action: "RUN", Reason: "new input"})
	default:
		steps = append(steps, &apiv1.RerunStep{Name: fork.GetFrom(), Action: "RUN", Reason: "same input"})
	}
	return answer(&apiv1.PreviewRerunResponse{Steps: steps, Questions: n.questions})
}

func (n *rerunNode) RetryJob(ctx context.Context, r *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	n.answers = r.GetAnswers()
	return n.node.RetryJob(ctx, r)
}

func (n *rerunNode) ForkJob(_ context.Context, r *apiv1.ForkJobRequest) (*apiv1.ForkJobResponse, error) {
	n.answers = r.GetAnswers()
	n.done = append(n.done, "fork "+r.GetId()+" "+r.GetFrom()+" "+string(r.GetInput().GetInline()))
	return answer(&apiv1.ForkJobResponse{Id: "NEW"})
}

func serveRerun(t *testing.T) (*rerunNode, string) {
	n := &rerunNode{node: &node{leader: "n1"}}
	s := httptest.NewServer(New(n))
	t.Cleanup(s.Close)
	return n, s.URL + Path
}

var (
	planRow     = regexp.MustCompile(`<tr><td>([^<]*)<td><span[^>]*>(\w+)</span><td class="wide">([^<]*)</tr>`)
	hiddenField = regexp.MustCompile(`(?:type="hidden"|<button|<button class="primary") name="(\w+)" value="([^"]*)"`)
)

// confirmation checks the plan on a page, and returns the form that its button sends.
func confirmation(t *testing.T, address string, want ...string) url.Values {
	t.Helper()
	status, body := get(t, address)
	var rows []string
	for _, m := range planRow.FindAllStringSubmatch(body, -1) {
		rows = append(rows, html.UnescapeString(strings.Join(m[1:], "|")))
	}
	if status != http.StatusOK || !slices.Equal(rows, want) || strings.Contains(body, "<script>") ||
		strings.Contains(body, "live.js") {
		t.Fatalf("status %d, plan %q, want %q\n%s", status, rows, want, body)
	}
	return formOf(body)
}

// formOf returns the hidden fields of a page, and its last button.
func formOf(body string) url.Values {
	form := url.Values{}
	for _, m := range hiddenField.FindAllStringSubmatch(body, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	return form
}

func TestRetry_ShowsThePlanBeforeItActs(t *testing.T) {
	n, at := serveRerun(t)
	page := "retry?id=" + id
	form := confirmation(t, at+page,
		"pay|Keep|it succeeded", "ship|Resume|"+evil, "ship > pack|Resume|it did not finish; keeps 3 of 4 items")
	if len(n.done) > 0 {
		t.Fatalf("the confirmation page did %q", n.done)
	}
	_, to, _ := submit(t, at, page, form)
	if to != "job?id="+id || !slices.Equal(n.done, []string{"retry " + id}) {
		t.Errorf("did %q and went to %q", n.done, to)
	}
}

func TestRerun_ActsOnceEachStepHasAnAnswer(t *testing.T) {
	for _, page := range []string{"retry?id=" + id, "retry?from=charge&id=" + id, "fork?from=ship&id=" + id} {
		n, at := serveRerun(t)
		n.questions = []*apiv1.Question{
			{Step: "mail", Key: "key-1", Reason: evil, Answers: []string{"same_key", "repeat"}},
			{Step: "wire@2", Key: "key-2", Answers: []string{"no_effect", "repeat"}},
		}
		_, body := get(t, at+page)
		for _, want := range []string{"key-1", "key-2", `name="answer:mail" value="same_key">`} {
			if !strings.Contains(body, want) || strings.Contains(body, "<script>") {
				t.Errorf("%s lacks %q:\n%s", page, want, body)
			}
		}
		form := formOf(body)
		if strings.HasPrefix(page, "fork") {
			form.Set("from", "ship")
		}
		form.Set("answer:wire@2", "no_effect")
		_, _, body = submit(t, at, page, form)
		if len(n.done) > 0 || !strings.Contains(body, `value="no_effect" checked>`) {
			t.Errorf("%s with one of two answers did %q, and shows:\n%s", page, n.done, body)
		}
		form.Set("answer:mail", "same_key")
		submit(t, at, page, form)
		want := &apiv1.Answers{NoEffect: []string{"wire@2"}, SameKey: []string{"mail"}}
		if len(n.done) != 1 || !proto.Equal(n.answers, want) {
			t.Errorf("%s did %q with the answers %v, want %v", page, n.done, n.answers, want)
		}
	}
}

// heldNode has a held function.
type heldNode struct{ functionNode }

func (n heldNode) ListJournal(ctx context.Context, r *apiv1.ListJournalRequest) (*apiv1.ListJournalResponse, error) {
	res, err := n.functionNode.ListJournal(ctx, r)
	res.Held = "held"
	return res, err
}

func TestJob_OffersTheRewindOfAHeldFunction(t *testing.T) {
	s := httptest.NewServer(New(heldNode{functionNode{&node{leader: "n1"}, 1000}}))
	t.Cleanup(s.Close)
	_, body := get(t, s.URL+Path+"job?id="+id+"&step=agent&shard=42")
	if !strings.Contains(body, "Retry from here…") {
		t.Errorf("the entry has no button:\n%s", body)
	}
}

func TestFork_ShowsThePlanOfTheChosenStep(t *testing.T) {
	n, at := serveRerun(t)
	_, body := get(t, at+"job?id="+id)
	if !strings.Contains(body, `href="fork?`) || strings.Contains(body, "Run again") {
		t.Errorf("the page of a failed job must lead to a fork, and not offer to run it again:\n%s", body)
	}
	page := "fork?from=ship&id=" + id
	form := confirmation(t, at+page, "pay|Keep|it succeeded", "ship|Run|same input")
	form.Set("from", evil)
	form.Set("input", "7")
	status, _, body := submit(t, at, page, form)
	if status != http.StatusConflict || len(n.done) > 0 || !strings.Contains(body, "new input") {
		t.Fatalf("a fork from a step that was not previewed: status %d, did %q\n%s", status, n.done, body)
	}
	form = formOf(body)
	form.Set("from", evil)
	form.Set("input", "7")
	_, to, _ := submit(t, at, page, form)
	if to != "job?id=NEW" || !slices.Equal(n.done, []string{"fork " + id + " " + evil + " 7"}) {
		t.Errorf("did %q and went to %q", n.done, to)
	}
}

func TestRetry_RemainsPossibleWithoutADryRun(t *testing.T) {
	n, at := serveRerun(t)
	n.refusal = connect.NewError(connect.CodeFailedPrecondition, errors.New("finish the upgrade"))
	if form := confirmation(t, at+"retry?id="+id); form.Get("do") != "job.retry" {
		t.Errorf("the form is %v", form)
	}
	if _, body := get(t, at+"retry?id="+id); !strings.Contains(body, "The dry run failed: finish the upgrade") {
		t.Errorf("the page does not give the reason:\n%s", body)
	}
}
