package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// rerunView is the confirmation of a retry or a fork.
type rerunView struct {
	Job               *apiv1.JobStatus
	From              string
	Input             inputBox
	Plan              lines[statusview.RerunRow]
	Partial           bool
	Warnings, Signals []string
	Questions         []question
	// Refusal says why there is no plan. The button stays: during a rolling upgrade a retry works
	// before its dry run does.
	Refusal string
	Edited  bool   // the plan is for an input that was typed on this page
	Tried   bool   // the user has pressed the button that acts
	Notice  string // why a press of the button has only shown the page again
	Doubt   string // why the typed input is probably a mistake
	Insists bool   // the user wants it anyway

	repairForm // for a retry

	// The other fields are for a fork.
	Steps    []string // to choose From
	NewID    string   // so that a form that is sent twice starts one job
	Replaces bool
	Force    bool
	Obstacle string // what only force overcomes
}

// Previewed identifies what the user accepts by pressing the page's button.
func (v *rerunView) Previewed() string {
	var kept []string
	for _, row := range v.Plan.Rows {
		if row.Action == "KEEP" {
			kept = append(kept, row.Step)
		}
	}
	var asked []string
	for _, q := range v.Questions {
		asked = append(asked, q.Step)
		asked = append(asked, q.Keys...)
	}
	return digestOfText(fmt.Sprint(v.Job.GetFinishedMs(), v.From, v.Replaces, kept, v.Warnings, asked))
}

func (d *dashboard) retry(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return d.retryPage(ctx, q, nil)
}

func (d *dashboard) fork(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return d.forkPage(ctx, q, nil)
}

// retryPage previews a retry. form is nil, or was sent by this page.
func (d *dashboard) retryPage(ctx context.Context, q, form url.Values) (*rerunView, error) {
	v, err := d.newRerunView(ctx, q, form)
	if err != nil {
		return nil, err
	}
	if v.From != "" {
		v.Input = inputBox{}
	} else {
		d.offerRepair(ctx, v, form)
	}
	err = d.previewRerun(ctx, v, form, func(input *apiv1.Value) *apiv1.PreviewRerunRequest {
		q := &apiv1.PreviewRerunRequest{RetryFrom: v.From, RetryInput: input, RetryNoEffect: form["no_effect"]}
		if input != nil {
			q.RetryStep = form.Get("step")
		}
		return q
	})
	v.dropCommands()
	return v, err
}

// forkPage previews a fork. form is nil, or was sent by this page.
func (d *dashboard) forkPage(ctx context.Context, q, form url.Values) (*rerunView, error) {
	v, err := d.newRerunView(ctx, q, form)
	if err != nil {
		return nil, err
	}
	if !q.Has("from") {
		v.From = stoppedAt(v.Job)
	}
	for _, step := range firstOf(v.Job.GetSteps(), maxFormSteps).Rows {
		v.Steps = append(v.Steps, step.GetName())
	}
	if v.From != "" && !slices.Contains(v.Steps, v.From) { // a journal entry
		v.Steps = append(v.Steps, v.From)
	}
	v.NewID = cmp.Or(form.Get("new_id"), ulid.Make().String())
	v.Replaces = retryable(v.Job) && v.Job.GetUndoOf() == ""
	v.Force = form.Has("force_fork")
	return v, d.previewRerun(ctx, v, form, func(input *apiv1.Value) *apiv1.PreviewRerunRequest {
		return &apiv1.PreviewRerunRequest{Fork: &apiv1.ForkPreview{From: v.From, Input: input, Force: v.Force}}
	})
}

// stoppedAt returns the step from which a fork repeats the least work, or "" if the job is done.
func stoppedAt(j *apiv1.JobStatus) string {
	if step := j.GetError().GetStep(); step != "" {
		return step
	}
	for _, step := range j.GetSteps() {
		if state := step.GetState(); state != "SUCCESS" && state != "SKIPPED" {
			return step.GetName()
		}
	}
	return ""
}

func retryable(j *apiv1.JobStatus) bool {
	return j.GetState() == "FAILURE" || j.GetState() == "CANCELED"
}

// maxRelatives limits a walk along a job's ancestors.
const maxRelatives = 64

// replaced reports whether a job or one of its ancestors was replaced by a fork.
func (d *dashboard) replaced(ctx context.Context, j *apiv1.JobStatus) bool {
	for n := 0; n < maxRelatives && j.GetReplacedBy() == "" && j.GetPartOf() != ""; n++ {
		j, _ = d.getJob(ctx, j.GetPartOf(), j.GetNamespace()) // the parent may have been deleted
	}
	return j.GetReplacedBy() != ""
}

func (d *dashboard) newRerunView(ctx context.Context, q, form url.Values) (*rerunView, error) {
	j, err := d.getJob(ctx, q.Get("id"), q.Get("namespace"))
	if err != nil {
		return nil, err
	}
	v := &rerunView{Job: j, From: q.Get("from"), Insists: form.Has("force")}
	if isEdited(form) {
		v.Input = inputBox{Text: form.Get("input"), Original: form.Get("original")}
	} else {
		v.Input = d.readInputBox(ctx, j)
	}
	return v, nil
}

// previewRerun fills in the plan. request builds the dry run for the form's input, which may be nil. It
// leaves out the answers, so that the page keeps showing the questions that they settle.
func (d *dashboard) previewRerun(
	ctx context.Context, v *rerunView, form url.Values, request func(*apiv1.Value) *apiv1.PreviewRerunRequest,
) error {
	input, err := editedInput(form)
	if err != nil {
		v.Refusal = errorText(err)
		return nil
	}
	v.Edited = input != nil
	q := request(input)
	q.Id = v.Job.GetId()
	q.Namespace = v.Job.GetNamespace()
	plan, err := call(ctx, d.api.PreviewRerun, q)
	if connect.CodeOf(err) == connect.CodeNotFound {
		return err
	}
	if err != nil {
		v.Refusal = errorText(err)
	}
	v.Plan = first(statusview.RerunRows(plan.GetSteps()))
	v.Partial = plan.GetPartial()
	v.Warnings = plan.GetWarnings()
	v.Signals = plan.GetSignals()
	v.Questions = questionsOf(plan.GetQuestions(), form)
	if len(v.Questions) == 0 {
		v.Obstacle = withoutCommands(plan.GetRefusal())
	}
	return nil
}

// rerunButtons maps the buttons of the two pages to the page that answers them.
var rerunButtons = map[string]string{
	"job.retry": "retry", "job.retry-preview": "retry", "job.fork": "fork", "job.fork-preview": "fork",
}

// submitRerun handles the form of a retry or a fork. It previews the form again, and acts only if
// the user has seen all that this preview says. Otherwise it shows the page with what was typed.
func (d *dashboard) submitRerun(w http.ResponseWriter, r *http.Request) {
	form := r.PostForm
	name := rerunButtons[form.Get("do")]
	q := url.Values{"id": {form.Get("name")}, "namespace": {form.Get("namespace")}}
	if form.Has("from") || form.Has("entry") {
		q.Set("from", cmp.Or(form.Get("from"), form.Get("entry")))
	}
	build := d.retryPage
	if name == "fork" {
		build = d.forkPage
	}
	p := d.pages[name]
	p.view = func(ctx context.Context, q url.Values, _ *pageState) (any, error) {
		return build(ctx, q, form)
	}
	r.URL.RawQuery = q.Encode()
	f := d.load(r, name, p, &pageState{initial: true})
	if v, ok := f.View.(*rerunView); ok && actions[form.Get("do")].run != nil {
		if to := d.confirmRerun(r.Context(), v, form); to != "" {
			redirect(w, to, http.StatusSeeOther)
			return
		}
		f.status = http.StatusConflict
	}
	d.respond(w, f)
}

// confirmRerun carries out a form and returns the page to go to, or else says in v why it has not.
func (d *dashboard) confirmRerun(ctx context.Context, v *rerunView, form url.Values) (to string) {
	jobPage := func(id string) string { return address("job", "id", id, "namespace", form.Get("namespace")) }
	v.Tried = true
	var doubt error
	if input, _ := editedInput(form); input != nil && !v.Insists { // the preview reports invalid JSON
		doubt = d.inputChecker(ctx).CheckCorrection(form.Get("namespace"), v.Job.GetId(), form.Get("step"), input.Inline)
	}
	switch {
	case slices.Contains(v.Job.GetForks(), v.NewID): // the form was sent twice
		return jobPage(v.NewID)
	case doubt != nil:
		v.Doubt = errorText(doubt)
		return ""
	case v.Refusal != "" && v.Edited:
		return ""
	case v.Refusal == "" && v.Previewed() != form.Get("previewed"):
		v.Notice = "Nothing has happened yet, because the preview has changed. Check it, and press the button again."
		return ""
	case slices.ContainsFunc(v.Questions, func(q question) bool { return q.Chosen == "" }):
		v.Notice = "Nothing has happened yet. Choose an answer for each step, and press the button again."
		return ""
	}
	to, err := actions[form.Get("do")].run(d, ctx, form)
	if err != nil {
		v.Refusal = withoutCommands(errorText(err))
		return ""
	}
	return cmp.Or(to, jobPage(v.Job.GetId()))
}

// rewindOffer is the button of a rewind.
type rewindOffer struct{ Label, From string }

// rewindOffers returns the rewinds that apply to a journal entry.
func rewindOffers(n *jobtree.Node) (offers []rewindOffer) {
	if retryable(n.Job) || n.Parent.Step.GetState() == "RETRY" || n.Parent.Journal.GetHeld() != "" {
		from := fmt.Sprintf("%s:%d", n.Parent.Step.GetName(), n.Entry.GetNumber())
		offers = append(offers, rewindOffer{Label: "Retry from here", From: from})
	}
	if from := n.RewindAtEnd(); from != "" {
		offers = append(offers, rewindOffer{Label: "Retry after this entry", From: from})
	}
	return offers
}
