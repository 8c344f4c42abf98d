// Package exportjob (SDK plumbing) declares the job with which workers write the output of
// `fanfold mapreduce`. It has the export steps of sdk/data, which applications get only together
// with a map-reduce.
package exportjob

import (
	"context"
	"fmt"
	"regexp"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

var export = private.StaticOf[data.Pipeline]()

// Request is the input of an export.
type Request struct {
	Table  data.Stored `json:"table"` // of a data.Streaming job
	Folder string      `json:"folder"`
	// Probe is an empty file that the submitter has put into Folder. A worker that does not see it
	// changes nothing: its Folder is another bucket of the same name, or the export is outdated.
	Probe string `json:"probe"`
	// Earlier has the probes that were in Folder before. The export deletes them at its turn.
	Earlier []string `json:"earlier"`
}

// ProbePrefix begins the name of every probe.
const ProbePrefix = ".export-"

var probeName = regexp.MustCompile(`^\.export-\d{12}\.heartbeat$`)

// IsProbe reports whether a file in a destination is a probe. A real heartbeat is not empty.
func IsProbe(e data.Entry) bool { return e.Size == 0 && probeName.MatchString(e.Name) }

// ProbeName returns the name of the probe for an export job. It has the form of a claim's heartbeat,
// which is reserved in a destination, and means nothing without its claim.
func ProbeName(job string) string {
	return fmt.Sprintf("%s%012d.heartbeat", ProbePrefix, xxhash.Sum64String(job)%1e12)
}

// ClaimName returns the name of an export job's claim, which remains unless the job succeeds.
func ClaimName(job string) string {
	return fmt.Sprintf("%s%012d", ProbePrefix, xxhash.Sum64String(job+"end")%1e12)
}

// RemoveSuccess removes _SUCCESS from a destination as an export does, with a warning if the request
// may arrive late.
func RemoveSuccess(ctx context.Context, folder string) error {
	return export.RemoveSuccess(ctx, folder)
}

// Workflow declares an export in one layout. Its tasks are named name.begin, name.write and
// name.end.
func Workflow(
	name string, layout data.Layout, copySlow bool, opts ...sdk.WorkflowOption,
) *sdk.Workflow[Request, []data.File] {
	if copySlow {
		opts = append([]sdk.WorkflowOption{sdk.CopySlow()}, opts...)
	}
	return sdk.NewWorkflow(name, func(in sdk.Ref[Request]) sdk.Ref[[]data.File] {
		table := sdk.Pick(in, func(r *Request) *data.Stored { return &r.Table })
		folder := sdk.Pick(in, func(r *Request) *string { return &r.Folder })
		probe := sdk.Pick(in, func(r *Request) *string { return &r.Probe })
		earlier := sdk.Pick(in, func(r *Request) *[]string { return &r.Earlier })
		return export.AddSteps(name, string(layout), copySlow, table, folder, probe, earlier)
	}, opts...)
}
