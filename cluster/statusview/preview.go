package statusview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The values of apiv1.BulkEffect.Kind.
const (
	ParentFails   = "PARENT_FAILS"
	JobReached    = "REACHED"
	JobNotReached = "NOT_REACHED"
	Compensated   = "COMPENSATED"
	Abandoned     = "ABANDONED"
	EffectKept    = "EFFECT_KEPT"
	KeyPassed     = "KEY_PASSED"
	Breakpoint    = "BREAKPOINT"
)

// MaxRejections limits the rejected jobs that a preview lists.
const MaxRejections = 1000

// previewChunk is the most jobs that one request may name.
const previewChunk = 1000

// Preview is the sum of the pages of a dry run.
type Preview struct {
	Jobs, Skipped    uint64
	Rejected, Warned uint64
	Rejection        string   // the last
	Rejections       []string // the first MaxRejections
	Warning          string   // the last
	Workflows        []*apiv1.BulkCount
	Effects          []*apiv1.BulkEffect
	KeyHolders       []string
	Samples          []*apiv1.BulkSample
	Unsearched       uint64 // jobs that are left out because their input cannot be searched
	UnsearchedJob    string // one of them
	Estimate         bool   // the effects come from a sample
	Unknown          bool   // some jobs were not examined for effects
	Cutoff           int64

	action string
}

// PreviewCall calls PreviewBulk.
type PreviewCall func(*apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error)

// PreviewOperation previews a bulk operation. It sets the operation's cutoff, so that it changes no
// job that was submitted meanwhile. After an error, the preview covers the pages before it.
func PreviewOperation(call PreviewCall, namespace string, op *apiv1.BulkOperation) (*Preview, error) {
	p := &Preview{action: op.GetAction()}
	q := &apiv1.PreviewBulkRequest{Namespace: namespace, Operation: op}
	for {
		if err := p.addPage(call, q); err != nil || q.PageToken == "" {
			return p, err
		}
	}
}

// PreviewJobs is like PreviewOperation, for the calls that apply an action to each of some jobs. It
// shows what they would do with force.
func PreviewJobs(call PreviewCall, namespace, action string, ids ...string) (*Preview, error) {
	p := &Preview{action: action}
	q := &apiv1.PreviewBulkRequest{Namespace: namespace, Operation: &apiv1.BulkOperation{Action: action, Force: true}}
	for chunk := range slices.Chunk(ids, previewChunk) {
		q.Jobs = chunk
		if err := p.addPage(call, q); err != nil {
			return p, err
		}
	}
	if len(ids) > previewChunk && len(p.Effects) > 0 {
		p.Estimate = true // each request has taken the jobs of the others for unselected
	}
	return p, nil
}

// addPage makes a request, and turns it into that for the next page.
func (p *Preview) addPage(call PreviewCall, q *apiv1.PreviewBulkRequest) error {
	page, err := call(q)
	p.Unknown = p.Unknown || page.GetEffects() == nil
	if err != nil {
		return err
	}
	for _, w := range page.GetWorkflows() {
		p.addJobs(w)
	}
	for _, e := range page.GetEffects().GetEffects() {
		p.addEffect(e)
	}
	for _, sample := range page.GetSamples() {
		if WantsSample(p.Samples, sample.GetMatch()) {
			p.Samples = append(p.Samples, sample)
		}
	}
	p.Unsearched += page.GetUnsearched()
	p.UnsearchedJob = cmp.Or(p.UnsearchedJob, page.GetUnsearchedJob())
	p.Skipped += page.GetSkipped()
	p.Rejected += page.GetRejected()
	p.Rejection = cmp.Or(page.GetLastRejection(), p.Rejection)
	p.Rejections = append(p.Rejections, page.GetRejections()...)
	p.Rejections = p.Rejections[:min(len(p.Rejections), MaxRejections)]
	p.Warned += page.GetWarned()
	p.Warning = cmp.Or(page.GetLastWarning(), p.Warning)
	p.KeyHolders = append(p.KeyHolders, page.GetEffects().GetKeyHolders()...)
	p.Estimate = p.Estimate || page.GetEffects().GetEstimate()
	p.Cutoff = page.GetCutoff()
	q.Operation.Cutoff = page.GetCutoff()
	q.PageToken = page.GetNextPageToken()
	q.Counted = page.GetEffects().GetCounted()
	return nil
}

// WantsSample reports whether a preview shows another sample. After the first few it takes only
// those in which the search text is part of a new word, so that joann@example.com appears even
// behind a thousand jobs of ann@example.com.
func WantsSample(samples []*apiv1.BulkSample, match string) bool {
	const minSamples, maxSamples = 3, 8
	sameWord := func(s *apiv1.BulkSample) bool { return s.GetMatch() == match }
	return len(samples) < minSamples || (len(samples) < maxSamples && !slices.ContainsFunc(samples, sameWord))
}

// Unsearched says that a search has left out some jobs, of which one is named, and why.
func Unsearched(jobs uint64, example string) string {
	if jobs > 1 {
		example = "such as " + example
	}
	return "the input of " + humanize.Plural(jobs, "job") + " (" + example + ") is encrypted or too large to " +
		"search, so matching jobs may be left out"
}

func (p *Preview) addJobs(w *apiv1.BulkCount) {
	p.Jobs += w.GetJobs()
	same := func(old *apiv1.BulkCount) bool { return old.GetWorkflow() == w.GetWorkflow() }
	if i := slices.IndexFunc(p.Workflows, same); i >= 0 {
		p.Workflows[i].Jobs += w.GetJobs()
	} else {
		p.Workflows = append(p.Workflows, w)
	}
}

func (p *Preview) addEffect(e *apiv1.BulkEffect) {
	counts, _ := p.Count(e.GetKind(), e.GetIfParentFails())
	for _, old := range counts {
		if old.GetWorkflow() == e.GetCount().GetWorkflow() {
			old.Jobs += e.GetCount().GetJobs()
			return
		}
	}
	p.Effects = append(p.Effects, e)
}

// Count returns the jobs with an effect, by workflow and in all.
func (p *Preview) Count(kind string, ifParentFails bool) (counts []*apiv1.BulkCount, jobs uint64) {
	for _, e := range p.Effects {
		if e.GetKind() == kind && e.GetIfParentFails() == ifParentFails {
			counts = append(counts, e.GetCount())
			jobs += e.GetCount().GetJobs()
		}
	}
	return counts, jobs
}

// Changed returns how many jobs the operation will count as done. A cancellation and a retry count
// each family once.
func (p *Preview) Changed() uint64 {
	if p.action == "CANCEL" || p.action == "RETRY" {
		return p.Jobs
	}
	_, descendants := p.Count(JobReached, false)
	return p.Jobs + descendants
}

// LeavesChildren reports whether the action would reach more jobs if it included descendants,
// unless those are detached.
func (p *Preview) LeavesChildren() bool {
	left, _ := p.Count(JobNotReached, false)
	isChild := func(c *apiv1.BulkCount) bool { return !strings.HasSuffix(c.GetWorkflow(), ".undo") }
	return slices.Contains([]string{"PAUSE", "RESUME", "DELETE"}, p.action) && slices.ContainsFunc(left, isChild)
}

// NeedsForce reports whether an action that was previewed with force would be rejected for some jobs
// without it.
func (p *Preview) NeedsForce() bool {
	return slices.ContainsFunc(p.Effects, func(e *apiv1.BulkEffect) bool {
		compensatesOthers := e.GetKind() == Compensated && e.GetIfParentFails()
		return compensatesOthers || e.GetKind() == Abandoned || e.GetKind() == Breakpoint
	})
}

// Consequence is one line of a preview.
type Consequence struct {
	Kind    string // the same for any numbers and workflows
	Text    string
	Harmful bool // the user who asks for the action may not expect this
}

var participles = map[string]string{
	"CANCEL": "canceled", "RETRY": "retried", "RETRY_NOW": "retried now", "PAUSE": "paused", "RESUME": "resumed",
	"DELETE": "deleted",
}

// Consequences returns the effects in words.
func (p *Preview) Consequences() (all []Consequence) {
	done := participles[p.action]
	const passesKey = "pass a key on, so that waiting jobs which are not canceled run"
	const keepsEffect = "may keep an effect, because a task that waits for another attempt is compensated only " +
		"if its job ends after `fanfold cluster upgrade finish`"
	for _, line := range []struct {
		kind, noun, text       string
		ifParentFails, harmful bool
	}{
		{kind: Abandoned, noun: "compensation", text: "will be abandoned, which leaves effects in place", harmful: true},
		{kind: Breakpoint, noun: "job", text: "will be resumed from a breakpoint", harmful: true},
		{kind: JobReached, noun: "child job", text: "will also be " + done},
		{kind: Compensated, noun: "job", text: "will be compensated", harmful: true},
		{kind: EffectKept, noun: "job", text: keepsEffect, harmful: true},
		{kind: JobNotReached, noun: "related job", text: "will not be " + done, harmful: true},
		{kind: KeyPassed, noun: "job", text: "will " + passesKey},
		{kind: ParentFails, noun: "parent job", text: "may fail, or continue without a child", harmful: true},
		{kind: JobReached, noun: "other job", text: "will be canceled", ifParentFails: true, harmful: true},
		{kind: Compensated, noun: "other job", text: "will be compensated", ifParentFails: true, harmful: true},
		{kind: EffectKept, noun: "other job", text: keepsEffect, ifParentFails: true, harmful: true},
		{kind: Abandoned, noun: "compensation", text: "will be abandoned", ifParentFails: true, harmful: true},
		{kind: KeyPassed, noun: "job", text: "will " + passesKey, ifParentFails: true},
	} {
		counts, jobs := p.Count(line.kind, line.ifParentFails)
		if jobs == 0 {
			continue
		}
		text := humanize.Plural(jobs, line.noun) + " " + line.text + ": " + byWorkflow(counts)
		kind := line.kind
		if line.ifParentFails {
			kind += "_IF_" + ParentFails
			text = "if a parent fails, " + text
		}
		all = append(all, Consequence{Kind: kind, Text: text, Harmful: line.harmful})
	}
	if p.Unsearched > 0 {
		text := Unsearched(p.Unsearched, p.UnsearchedJob)
		all = append(all, Consequence{Kind: "UNSEARCHED", Harmful: true, Text: text})
	}
	if p.Estimate {
		all = append(all, Consequence{Kind: "ESTIMATE", Harmful: true,
			Text: "this is an estimate from a sample of the related jobs: others may be affected too"})
	}
	if p.Unknown {
		all = append(all, Consequence{Kind: "UNKNOWN", Harmful: true,
			Text: "not all effects on parents, children and compensations could be determined"})
	}
	return all
}

// maxWorkflowsNamed limits the length of a line.
const maxWorkflowsNamed = 20

func byWorkflow(counts []*apiv1.BulkCount) string {
	slices.SortFunc(counts, func(a, b *apiv1.BulkCount) int {
		return cmp.Or(cmp.Compare(b.GetJobs(), a.GetJobs()), cmp.Compare(a.GetWorkflow(), b.GetWorkflow()))
	})
	var parts []string
	for _, c := range counts[:min(len(counts), maxWorkflowsNamed)] {
		jobs := c.GetExample()
		if c.GetJobs() > 1 {
			jobs = humanize.Count(c.GetJobs()) + ", such as " + jobs
		}
		parts = append(parts, c.GetWorkflow()+" ("+jobs+")")
	}
	if more := len(counts) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, ", ")
}
