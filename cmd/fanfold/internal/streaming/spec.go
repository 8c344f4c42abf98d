// Package streaming implements `fanfold mapreduce`, a map-reduce whose mapper and reducer are
// commands, as in Hadoop Streaming. The work is a job, so it survives the end of this process and
// the loss of nodes and workers. [Run] submits or resumes the job that a [Config] describes, and
// [Commands] provides the tasks for remote workers.
package streaming

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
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
}

type table = data.Table[struct{}, string]

func newWorkflow(queue string, attempts int, pipeline func(context.Context) (data.Pipeline, error)) *sdk.Workflow[data.Source[string], table] {
	return data.Streaming(workflowName, pipeline, sdk.Queue(queue),
		sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10}))
}

func isBuiltin(command string) bool { return command == "count" || command == "sum" }

// pipeline returns the pipeline whose commands r runs.
func (s *Spec) pipeline(r *runner) data.Pipeline {
	stage := func(role, command string) data.Stage {
		if isBuiltin(command) {
			return data.Stage{Builtin: command}
		}
		return data.Stage{Filter: r.filter(role, command)}
	}
	return data.Pipeline{Mapper: r.filter("mapper", s.Mapper), Combiner: stage("combiner", s.Combiner), Reducer: stage("reducer", s.Reducer),
		Partitions: s.Partitions, KeyFields: s.KeyFields, Numeric: s.Numeric, CombineFiles: s.CombineFiles}
}

// commands returns the commands that start a process, omitting empty and built-in ones.
func (s *Spec) commands() []string {
	all := append(slices.DeleteFunc([]string{s.Combiner, s.Reducer}, isBuiltin), s.Mapper)
	return slices.DeleteFunc(all, func(command string) bool { return command == "" })
}

// endsInGrep reports whether the last program in a command is grep or a variant. Its exit code 1
// means that no line matched, which is normal for one split of an input.
func endsInGrep(command string) bool {
	all := exectask.SimpleCommands(command)
	if len(all) == 0 {
		return false
	}
	for _, word := range all[len(all)-1] {
		if !strings.Contains(word, "=") { // skip variable assignments, as in LC_ALL=C grep
			return slices.Contains([]string{"grep", "egrep", "fgrep", "rg"}, filepath.Base(word))
		}
	}
	return false
}
