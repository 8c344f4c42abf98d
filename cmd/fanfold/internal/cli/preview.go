package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// WarningTimeout limits how long a preview delays an action that was asked for.
const WarningTimeout = 3 * time.Second

// DryRunFlag defines --dry-run on a command that cancels or deletes many jobs. verb completes "the
// jobs that would be".
func DryRunFlag(cmd *cobra.Command, to *bool, verb string) {
	cmd.Flags().BoolVar(to, "dry-run", false, "count the jobs that would be "+verb+", and change nothing")
}

// Preview counts the jobs that a command would remove. The zero value is empty.
type Preview struct {
	Jobs      uint64
	workflows map[string]*previewRow
	effects   []effectRow
	estimate  bool

	samples    []sampleRow
	unsearched uint64
}

type sampleRow struct {
	Job   string `json:"job"`
	Input string `json:"input,omitempty"` // an excerpt, so it is text
	Match string `json:"match,omitempty"`
}

type effectRow struct {
	Kind          string `json:"kind"`
	IfParentFails bool   `json:"ifParentFails,omitempty"`
	previewRow
}

type previewRow struct {
	Workflow string `json:"workflow"`
	Jobs     uint64 `json:"jobs"`
	Example  string `json:"example"` // the ID of one of them
}

// Add counts a job under its workflow.
func (p *Preview) Add(id, workflow string) { p.AddMany(id, workflow, 1) }

// AddMany counts n jobs of a workflow, of which id is an example.
func (p *Preview) AddMany(id, workflow string, n uint64) {
	if p.workflows == nil {
		p.workflows = map[string]*previewRow{}
	}
	if p.workflows[workflow] == nil {
		p.workflows[workflow] = &previewRow{Workflow: workflow, Example: id}
	}
	p.workflows[workflow].Jobs += n
	p.Jobs += n
}

// PreviewOf returns the counts and effects that the cluster has found.
func PreviewOf(found *statusview.Preview) (p Preview) {
	for _, w := range found.Workflows {
		p.AddMany(w.GetExample(), w.GetWorkflow(), w.GetJobs())
	}
	p.SetEffects(found)
	for _, s := range found.Samples {
		p.samples = append(p.samples, sampleRow{Job: s.GetJob(), Input: s.GetInput(), Match: s.GetMatch()})
	}
	p.unsearched = found.Unsearched
	return p
}

// SetEffects adds the effects that the cluster has found to the output.
func (p *Preview) SetEffects(found *statusview.Preview) {
	p.estimate = found.Estimate || found.Unknown
	for _, e := range found.Effects {
		c := e.GetCount()
		p.effects = append(p.effects, effectRow{
			Kind: e.GetKind(), IfParentFails: e.GetIfParentFails(),
			Workflow: c.GetWorkflow(), Jobs: c.GetJobs(), Example: c.GetExample(),
		})
	}
}

// PreviewCall adapts a client for package statusview.
func PreviewCall(ctx context.Context, client *apiclient.Client) statusview.PreviewCall {
	return bind(ctx, client, apiv1connect.FanfoldClient.PreviewBulk)
}

// Lister is like PreviewCall, for the previews that list their jobs.
func Lister(ctx context.Context, client *apiclient.Client) statusview.Lister {
	return statusview.Lister{
		Jobs:      bind(ctx, client, apiv1connect.FanfoldClient.ListJobs),
		Queues:    bind(ctx, client, apiv1connect.FanfoldClient.ListQueues),
		BatchJobs: bind(ctx, client, apiv1connect.FanfoldClient.ListBatchJobs),
		Preview:   PreviewCall(ctx, client),
	}
}

func bind[Q, R any](ctx context.Context, client *apiclient.Client, m apiclient.Method[Q, R]) func(*Q) (*R, error) {
	return func(q *Q) (*R, error) { return apiclient.Call(ctx, client, m, q) }
}

// WarnOfListed is like WarnOfJobs, for the jobs of a queue or batch.
func (a *App) WarnOfListed(
	ctx context.Context, client *apiclient.Client,
	preview func(l statusview.Lister, namespace, name string) (*statusview.Preview, error), namespace, name string,
) {
	ctx, cancel := context.WithTimeout(ctx, WarningTimeout)
	defer cancel()
	listing, cancelListing := context.WithTimeout(ctx, WarningTimeout/2) // leaves time to examine the jobs
	defer cancelListing()
	l := Lister(listing, client)
	l.Preview = PreviewCall(ctx, client)
	found, err := preview(l, namespace, name)
	if code, _ := exit.Of(err); code != exit.NotFound { // the action reports that
		a.WarnOfEffects(found)
	}
}

// WarnOfEffects prints the warnings and consequences of an action on standard error.
func (a *App) WarnOfEffects(found *statusview.Preview) {
	if found.Warned > 0 {
		a.Note("warning for %d jobs; the last: %s", found.Warned, output.Plain(found.Warning))
	}
	for _, c := range found.Consequences() {
		if c.Harmful {
			a.Note("warning: %s", output.Plain(c.Text))
		} else {
			a.Note("%s", output.Plain(c.Text))
		}
	}
}

// WarnOfJobs previews an action on some jobs, and prints its consequences. If the preview fails,
// they say so: the action itself also works with an older node, or a token that may not read.
func (a *App) WarnOfJobs(
	ctx context.Context, client *apiclient.Client, namespace, action string, ids ...string,
) *statusview.Preview {
	found, _ := statusview.PreviewJobs(PreviewCall(ctx, client), namespace, action, ids...)
	a.WarnOfEffects(found)
	return found
}

// PrintPreview prints the counts on standard output, and the given sentence on standard error.
func (a *App) PrintPreview(p Preview, format string, args ...any) error {
	workflows := slices.SortedFunc(maps.Values(p.workflows), func(x, y *previewRow) int {
		return cmp.Or(cmp.Compare(y.Jobs, x.Jobs), cmp.Compare(x.Workflow, y.Workflow))
	})
	err := a.Printer().Value(struct {
		Jobs      uint64        `json:"jobs"`
		Workflows []*previewRow `json:"workflows,omitempty"`
		Effects   []effectRow   `json:"effects,omitempty"`
		Estimate  bool          `json:"estimate,omitempty"`

		Samples    []sampleRow `json:"samples,omitempty"`
		Unsearched uint64      `json:"unsearched,omitempty"`
	}{p.Jobs, workflows, p.effects, p.estimate, p.samples, p.unsearched}, func(rows *output.Rows) {
		for i, w := range workflows {
			if i == 0 {
				rows.Add("WORKFLOW", "JOBS", "EXAMPLE")
			}
			rows.Add(w.Workflow, w.Jobs, w.Example)
		}
	})
	if err == nil && a.Printer().Format.IsTable() {
		a.noteSamples(p.samples)
	}
	return a.Done(err, "dry run: "+format, args...)
}

// noteSamples prints on standard error, because scripts read the table of workflows.
func (a *App) noteSamples(samples []sampleRow) {
	for _, s := range samples {
		text := cmp.Or(strings.Join(strings.Fields(s.Input), " "), "(too large to show)")
		if s.Match != "" {
			text = "matches " + s.Match + ": " + text
		}
		a.Note("sample %s: %s", s.Job, output.Plain(text))
	}
}
