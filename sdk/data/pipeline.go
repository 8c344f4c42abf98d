package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/transform"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Filter reads lines from in and writes lines to out, like a command in a shell pipeline. It may
// stop reading early, and must use neither after it returns.
type Filter func(ctx context.Context, in io.Reader, out io.Writer) error

// Stage is a combiner or reducer: a Filter, or else a built-in one. The zero Stage changes nothing.
type Stage struct {
	Filter Filter
	// Builtin is "count" or "sum". Both write each key, the separator and a number. count counts the
	// key's lines, and sum adds the decimal numbers that follow the key, exactly.
	Builtin string

	//lint:ignore U1000 private.StaticOf uses it
	commandHandle
}

// commandInternals has the functions for package exportjob, which finds them through [Stage].
type commandInternals struct{}

type commandHandle = private.Static[commandInternals]

// Releasable also releases the task for a store that fails at once, as one that has never answered
// does. A command has one attempt by default, which this worker must not use up for all others.
func (commandInternals) Releasable(ctx context.Context, run func(context.Context) error) error {
	// The fifth such failure fails the attempt, so that a job ends if no worker has the store.
	const countsAs = time.Minute
	err := runReleasable(ctx, run)
	_, released := errors.AsType[*worker.UnreachableError](err)
	if err == nil || released || ctx.Err() != nil || sdkInternals.IsPermanent(err) {
		return err
	}
	return &worker.UnreachableError{Err: err, Waited: countsAs}
}

func (commandInternals) Decoder(name string) (transform.Transformer, error) {
	return textformat.Decoder(name)
}

// Pipeline is a streaming map-reduce, the parallel form of `mapper | LC_ALL=C sort | reducer`.
//
// This is a low-level API for the command line. Jobs in Go use [MapReduce].
type Pipeline struct {
	// Mapper is run for each file, or part of a large file, which [InputFile] names. It reads whole
	// lines, which end as for [Lines], each with a line feed. If it is nil, the lines are passed on.
	Mapper Filter
	// CombineFiles runs the mapper once for all the small files of a split.
	CombineFiles bool
	// Combiner is run on the sorted output of each split. Its output is sorted, and replaces that
	// of the split.
	Combiner Stage
	// Reducer is run once for each partition, even an empty one, and reads its lines in order.
	Reducer Stage
	// Partitions is from 1, the default, to 256. Lines with equal keys are in the same partition.
	Partitions int
	// KeyFields is how many of a line's fields are its key. The default is 1.
	KeyFields int
	// Numeric lists the fields, from 1, that are ordered as numbers, such as -2.5 or 1e+06. The
	// fields before them are ordered as text, and lines that are then equal by their bytes.
	Numeric []int
	// Close, if set, is called when the task is done with the pipeline.
	Close func()
	// Descending lists the fields, from 1, that are ordered as by `sort -r`.
	Descending []int
	// Separator is the byte between fields. The default is a tab.
	Separator byte

	//lint:ignore U1000 private.StaticOf uses it
	exportHandle
}

// Process describes one run of a mapper, combiner or reducer of the low-level [Pipeline].
type Process struct {
	// Number counts the job's mappers from 0, in the order of the input. For a combiner it is the
	// split's number, and for a reducer the partition's.
	Number int
	// Start and Length are the range of [InputFile] in which a mapper's lines start.
	Start, Length int64
}

type processKey struct{}

// ProcessOf describes the run of the [Filter] that received ctx.
func ProcessOf(ctx context.Context) Process {
	if p, ok := ctx.Value(processKey{}).(Process); ok {
		return p
	}
	return Process{Number: int(sdk.Info(ctx).Shard)}
}

// maxFields is the highest field number in a Pipeline.
const maxFields = 1000

// Check returns an error if the pipeline's settings are invalid.
func (p Pipeline) Check() error {
	for _, s := range []Stage{p.Combiner, p.Reducer} {
		if s.Builtin != "" && (s.Filter != nil || (s.Builtin != builtinCount && s.Builtin != builtinSum)) {
			return errors.New(`a combiner or reducer is either a filter or the built-in "count" or "sum"`)
		}
	}
	switch {
	case p.Partitions < 0 || p.Partitions > maxPartitions:
		return fmt.Errorf("the number of partitions must be between 1 and %d", maxPartitions)
	case p.KeyFields < 0 || p.KeyFields > maxFields:
		return fmt.Errorf("the number of key fields must be between 1 and %d", maxFields)
	case slices.ContainsFunc(slices.Concat(p.Numeric, p.Descending), func(n int) bool { return n < 1 || n > maxFields }):
		return fmt.Errorf("numeric and descending fields must be between 1 and %d", maxFields)
	case p.Separator == '\n':
		return errors.New("a line feed cannot separate fields")
	case p.Reducer.Builtin == builtinCount && (p.Combiner.Filter != nil || p.Combiner.Builtin != ""):
		return errors.New("the reducer count would count the combiner's lines: omit the combiner, or use the reducer sum")
	}
	return nil
}

// Streaming declares a map-reduce over lines whose mapper and reducer are streams, as in Hadoop
// Streaming. It is the workflow behind `fanfold mapreduce`. The input must consist of [Lines], and
// a file that several of them match is read once. The
// table's values are the reducer's lines, partition by partition. [Table.Write] writes a file for
// every partition, and accepts the compressed layouts "txt.gz" and "txt.zst" for such a table.
//
// Each task calls pipeline, so that the job's headers can choose it. It must return the same for
// all tasks of a job. Retries and panics are as for [MapReduce].
func Streaming(
	name string, pipeline func(ctx context.Context) (Pipeline, error), opts ...sdk.WorkflowOption,
) *sdk.Workflow[Source[string], Table[struct{}, string]] {
	if pipeline == nil {
		panic("data: Streaming " + name + " needs a function")
	}
	f := new(userFuncs[string, struct{}, struct{}, string])
	p := f.newProgram(name, kindStreaming)
	p.stream = pipeline
	return f.declare(p, opts).Workflow
}

// streamer provides the pipeline of a task.
type streamer func(ctx context.Context) (Pipeline, error)

// with obtains the task's pipeline, validates it, fills in defaults, passes it to the given
// function, and closes it.
func (s streamer) with(ctx context.Context, use func(*Pipeline) error) error {
	p, err := s(ctx)
	if err != nil {
		return err
	}
	if p.Close != nil {
		defer p.Close()
	}
	if err := p.Check(); err != nil {
		return sdk.Permanent(err)
	}
	p.Partitions, p.KeyFields = max(p.Partitions, 1), max(p.KeyFields, 1)
	p.Separator = cmp.Or(p.Separator, '\t')
	return use(&p)
}

// settings validates a streaming job's inputs and pipeline, and returns what the plan needs.
func (s streamer) settings(ctx context.Context, inputs []Input) (partitions int, processPerFile bool, _ error) {
	for _, input := range inputs {
		if baseFormat(input.Format) != "lines" {
			return 0, false, sdk.Permanent(fmt.Errorf("a streaming map-reduce reads data.Lines, not %s", baseFormat(input.Format)))
		}
	}
	err := s.with(ctx, func(p *Pipeline) error {
		partitions, processPerFile = p.Partitions, p.Mapper != nil && !p.CombineFiles
		return nil
	})
	return partitions, processPerFile, err
}

// distinctFiles returns the files of each input without those that an earlier one has, by any path.
func distinctFiles(found [][]listedFile) [][]listedFile {
	distinct, firstInput := make([][]listedFile, len(found)), map[string]int{}
	for i, files := range found {
		for _, f := range files {
			name := string(f.Name)
			if !strings.Contains(name, "://") {
				absolute, _ := filepath.Abs(name)
				resolved, _ := filepath.EvalSymlinks(absolute) // the map task reports a file that is gone
				name = cmp.Or(resolved, name)
			}
			if first, seen := firstInput[name]; !seen || first == i {
				firstInput[name] = i
				distinct[i] = append(distinct[i], f)
			}
		}
	}
	return distinct
}
