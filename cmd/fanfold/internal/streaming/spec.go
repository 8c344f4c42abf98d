// Package streaming implements `fanfold mapreduce`, a map-reduce whose mapper and reducer are
// commands, as in Hadoop Streaming. The work is a job, so it survives the end of this process and
// the loss of nodes and workers. [Run] submits or resumes the job that a [Config] describes, and
// [Commands] provides the tasks for remote workers.
package streaming

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// workflowName is the name of the workflow, and the prefix of its task names.
const workflowName = "fanfold-mapreduce"

// Spec is the part of a command line that workers need. An empty command passes lines through
// unchanged.
type Spec struct {
	Mapper       string `json:"mapper,omitempty"`
	Combiner     string `json:"combiner,omitempty"`
	Reducer      string `json:"reducer,omitempty"`
	Partitions   int    `json:"partitions,omitempty"`
	KeyFields    int    `json:"key_fields,omitempty"`
	Numeric      []int  `json:"numeric,omitempty"`
	CombineFiles bool   `json:"combine_files,omitempty"`
	// Store is the address of the data store that holds the shipped files. Files lists their paths
	// relative to the commands' working directory.
	Store string   `json:"store,omitempty"`
	Files []string `json:"files,omitempty"`
	// Variables are named by the commands and set on the submitting machine.
	Variables []string `json:"variables,omitempty"`

	// See header for the remaining fields.

	Descending []int         `json:"descending,omitempty"`
	Separator  byte          `json:"separator,omitempty"`
	Timeout    time.Duration `json:"timeout,omitempty"` // of each process
	Env        []string      `json:"env,omitempty"`     // NAME=VALUE
	// Depth is how many levels above the working directory Files reach.
	Depth int `json:"depth,omitempty"`
	// Manifest means that Files is too long for a header, and is stored with the files.
	Manifest bool `json:"manifest,omitempty"`
}

type table = data.Table[struct{}, string]

func newWorkflow(
	queue string, attempts int, copySlow bool, pipeline func(context.Context) (data.Pipeline, error),
) *sdk.Workflow[data.Source[string], table] {
	retry := sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10})
	options := []sdk.WorkflowOption{sdk.Queue(queue), retry}
	if copySlow {
		options = append(options, sdk.CopySlow())
	}
	return data.Streaming(workflowName, pipeline, options...)
}

func isBuiltin(command string) bool { return command == "count" || command == "sum" }

// pipeline returns the pipeline whose commands r runs.
func (s *Spec) pipeline(r *runner) data.Pipeline {
	stage := func(role, command string) data.Stage {
		if isBuiltin(command) {
			return data.Stage{Builtin: command}
		}
		return data.Stage{Filter: r.filter(s, role, command)}
	}
	return data.Pipeline{Mapper: r.filter(s, "mapper", s.Mapper), Combiner: stage("combiner", s.Combiner), Reducer: stage("reducer", s.Reducer),
		Partitions: s.Partitions, KeyFields: s.KeyFields, Numeric: s.Numeric, CombineFiles: s.CombineFiles,
		Descending: s.Descending, Separator: s.Separator}
}

// commands returns the commands that start a process, omitting empty and built-in ones.
func (s *Spec) commands() []string {
	all := append(slices.DeleteFunc([]string{s.Combiner, s.Reducer}, isBuiltin), s.Mapper)
	return slices.DeleteFunc(all, func(command string) bool { return command == "" })
}

// argsOf returns the arguments of the processes that commands start.
func argsOf(commands ...string) (all [][]string) {
	for _, command := range commands {
		if command != "" && !isBuiltin(command) {
			all = append(all, shellanalysis.Args(command))
		}
	}
	return all
}

// header returns the name of the job header that carries the Spec. A Spec with fields that a worker
// of release 0.3 would ignore has another name, so that such a worker rejects the job.
func (s *Spec) header() string {
	if len(s.Descending)+len(s.Env)+s.Depth > 0 || s.Separator != 0 || s.Timeout > 0 || s.Manifest {
		return extendedSpecHeader
	}
	return specHeader
}

func (s *Spec) encode() string {
	var doc strings.Builder
	encoder := json.NewEncoder(&doc)
	encoder.SetEscapeHTML(false) // keep it readable in `job show`
	_ = encoder.Encode(s)        // cannot fail: Spec holds only plain values
	return strings.TrimSpace(doc.String())
}
