package cli

import (
	"cmp"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

// DryRunFlag defines --dry-run on a command that cancels or deletes many jobs. verb completes "the
// jobs that would be".
func DryRunFlag(cmd *cobra.Command, to *bool, verb string) {
	cmd.Flags().BoolVar(to, "dry-run", false, "count the jobs that would be "+verb+", and change nothing")
}

// Preview counts the jobs that a command would remove. The zero value is empty.
type Preview struct {
	Jobs      uint64
	workflows map[string]*previewRow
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

// PrintPreview prints the counts on standard output, and the given sentence on standard error.
func (a *App) PrintPreview(p Preview, format string, args ...any) error {
	workflows := slices.SortedFunc(maps.Values(p.workflows), func(x, y *previewRow) int {
		return cmp.Or(cmp.Compare(y.Jobs, x.Jobs), cmp.Compare(x.Workflow, y.Workflow))
	})
	err := a.Printer().Value(struct {
		Jobs      uint64        `json:"jobs"`
		Workflows []*previewRow `json:"workflows,omitempty"`
	}{p.Jobs, workflows}, func(rows *output.Rows) {
		for i, w := range workflows {
			if i == 0 {
				rows.Add("WORKFLOW", "JOBS", "EXAMPLE")
			}
			rows.Add(w.Workflow, w.Jobs, w.Example)
		}
	})
	return a.Done(err, "dry run: "+format, args...)
}
