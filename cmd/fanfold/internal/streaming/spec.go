// Package streaming runs a map-reduce whose mapper and reducer are commands, as a job that survives
// this process and the loss of nodes and workers.
package streaming

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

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

// isShellLine reports whether sh is to read a command.
func isShellLine(command string) bool { return strings.ContainsAny(command, " \t\n") }

// simpleCommands divides a shell line into the words of its commands. It knows quotes and operators
// but expands nothing, so it serves only to recognize programs and the files that they read. It
// leaves out the targets of >.
func simpleCommands(line string) [][]string {
	if !isShellLine(line) {
		return [][]string{{line}}
	}
	var all [][]string
	var words []string
	var word []byte
	var quote byte
	target := false
	line += "\n"
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && quote != '\'' && i+2 < len(line):
			i++
			word = append(word, line[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '\'' || c == '"'):
			quote = c
		case quote != 0 || strings.IndexByte(" \t\n|&;()<>", c) < 0:
			word = append(word, c)
		default:
			if len(word) > 0 && !target {
				words = append(words, string(word))
			}
			target, word = c == '>' || target && len(word) == 0, nil
			if strings.IndexByte("\n|&;()", c) >= 0 && len(words) > 0 && !target {
				all, words = append(all, words), nil
			}
		}
	}
	return all
}

// endsInGrep reports whether a command's exit code is grep's, for which 1 means that no line has
// matched. That is normal for one split of an input.
func endsInGrep(command string) bool {
	all := simpleCommands(command)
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
