// Package streaming runs a map-reduce whose mapper and reducer are commands, as a job that survives
// this process and the loss of nodes and workers.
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

// workflowName also begins the names of the tasks.
const workflowName = "fanfold-mapreduce"

// Spec is what workers need to know of a command line. Empty commands pass lines on unchanged.
type Spec struct {
	Mapper       string `json:"mapper,omitempty"`
	Combiner     string `json:"combiner,omitempty"`
	Reducer      string `json:"reducer,omitempty"`
	Partitions   int    `json:"partitions,omitempty"`
	KeyFields    int    `json:"key_fields,omitempty"`
	Numeric      []int  `json:"numeric,omitempty"`
	CombineFiles bool   `json:"combine_files,omitempty"`
	// Store holds the shipped Files, which are named as in the commands' working directory.
	Store string   `json:"store,omitempty"`
	Files []string `json:"files,omitempty"`
}

type table = data.Table[struct{}, string]

func declare(queue string, attempts int, pipeline func(context.Context) (data.Pipeline, error)) *sdk.Workflow[data.Source[string], table] {
	return data.Streaming(workflowName, pipeline, sdk.Queue(queue), sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10}))
}

func builtin(command string) bool { return command == "count" || command == "sum" }

// pipeline returns the pipeline whose commands r runs.
func (s *Spec) pipeline(r *runner) data.Pipeline {
	stage := func(role, command string) data.Stage {
		if builtin(command) {
			return data.Stage{Builtin: command}
		}
		return data.Stage{Filter: r.filter(role, command)}
	}
	return data.Pipeline{Mapper: r.filter("mapper", s.Mapper), Combiner: stage("combiner", s.Combiner), Reducer: stage("reducer", s.Reducer),
		Partitions: s.Partitions, KeyFields: s.KeyFields, Numeric: s.Numeric, CombineFiles: s.CombineFiles}
}

// commands returns those that start a process.
func (s *Spec) commands() []string {
	all := append(slices.DeleteFunc([]string{s.Combiner, s.Reducer}, builtin), s.Mapper)
	return slices.DeleteFunc(all, func(command string) bool { return command == "" })
}

// endsInGrep reports whether a command's exit code is grep's, for which 1 means that no line has
// matched. That is normal for one split of an input.
func endsInGrep(command string) bool {
	all := exectask.SimpleCommands(command)
	if len(all) == 0 {
		return false
	}
	for _, word := range all[len(all)-1] {
		if !strings.Contains(word, "=") { // as in LC_ALL=C grep
			return slices.Contains([]string{"grep", "egrep", "fgrep", "rg"}, filepath.Base(word))
		}
	}
	return false
}
