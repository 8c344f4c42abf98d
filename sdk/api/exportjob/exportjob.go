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
	// AllowEmpty lets a table without rows replace an output that has some.
	AllowEmpty bool `json:"empty_allowed,omitempty" fanfold:"shapeless"`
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

// Discard removes the claim and the staged files of an export job whose attempts have stopped. What it
// cannot remove, the next export does.
func Discard(ctx context.Context, folder, job string) { export.Discard(ctx, folder, job) }

// Workflow declares an export in one layout.
func Workflow(
	name string, layout data.Layout, copySlow bool, opts ...sdk.WorkflowOption,
) *sdk.Workflow[Request, []data.File] {
	if copySlow {
		opts = append([]sdk.WorkflowOption{sdk.CopySlow()}, opts...)
	}
	return export.Workflow[Request](name, layout, opts)
}
