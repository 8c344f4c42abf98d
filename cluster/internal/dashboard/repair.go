package dashboard

import (
	"context"
	"net/url"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// repairForm is what the page of a retry offers for correcting a job.
type repairForm struct {
	Step    string // the step whose input the box has; "" stands for the job
	Child   string // the descendant whose input is to be corrected instead, if any
	Lookups []lookup
}

// lookup is a checkbox for a step that may have had its effect, or that needs another check.
type lookup struct {
	Step          string
	Keys, Reasons []string
	Checks        []string // the questions that have no key
	Checked       bool
}

// AwaitsLookup reports whether a checkbox could still make a rejected retry work.
func (f repairForm) AwaitsLookup() bool {
	return slices.ContainsFunc(f.Lookups, func(l lookup) bool { return !l.Checked })
}

// HasKeys reports whether there is a key to look up.
func (f repairForm) HasKeys() bool {
	return slices.ContainsFunc(f.Lookups, func(l lookup) bool { return len(l.Keys) > 0 })
}

// addLookup gives each step one checkbox, because the answer covers all of that step's keys.
func (f *repairForm) addLookup(unknown *apiv1.UnknownOutcome, checked bool) {
	at := slices.IndexFunc(f.Lookups, func(l lookup) bool { return l.Step == unknown.GetStep() })
	if at < 0 {
		at = len(f.Lookups)
		f.Lookups = append(f.Lookups, lookup{Step: unknown.GetStep(), Checked: checked})
	}
	l := &f.Lookups[at]
	texts := &l.Checks
	if key := unknown.GetKey(); key != "" {
		l.Keys = append(l.Keys, key)
		texts = &l.Reasons
	}
	if !slices.Contains(*texts, unknown.GetReason()) {
		*texts = append(*texts, unknown.GetReason())
	}
}

// offerRepair puts the input that reaches the failed step into the page's box.
func (d *dashboard) offerRepair(ctx context.Context, v *rerunView, form url.Values) {
	// The page's own dry run reports an error.
	plan, _ := call(ctx, d.api.PreviewRerun,
		&apiv1.PreviewRerunRequest{Id: v.Job.GetId(), Namespace: v.Job.GetNamespace()})
	hint := plan.GetRepair()
	switch {
	case hint == nil:
		return
	case hint.GetJob() != v.Job.GetId():
		v.Child = hint.GetJob()
		v.Input = inputBox{}
		return
	}
	for _, unknown := range hint.GetUnknown() {
		v.addLookup(unknown, slices.Contains(form["no_effect"], unknown.GetStep()))
	}
	v.Step = hint.GetStep()
	if isEdited(form) { // what was typed stays with the input that it was typed for
		v.Step = form.Get("step")
	} else if v.Step != "" {
		v.Input = inputBoxOf(nil, value{Text: string(hint.GetInput()), Cut: len(hint.GetInput()) == 0})
	}
}

// dropCommands removes the advice for the command line, because the page has controls for it.
func (v *rerunView) dropCommands() {
	v.Refusal = withoutCommands(v.Refusal)
	for i, warning := range v.Warnings {
		v.Warnings[i] = withoutCommands(warning)
	}
	for i, row := range v.Plan.Rows {
		v.Plan.Rows[i].Reason = withoutCommands(row.Reason)
	}
}

// withoutCommands cuts a message before the sentence or clause that has its first command. It leaves a
// message whole that would then be empty, or that advises a separate job, for which the page has no control.
func withoutCommands(message string) string {
	before, _, ok := strings.Cut(message, "`fanfold ")
	if !ok || strings.Contains(message, "`fanfold submit ") {
		return message
	}
	end := max(strings.LastIndex(before, ". "), strings.LastIndex(before, ": "))
	if end <= 0 {
		return message
	}
	return message[:end]
}
