package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// jobOptionFlags are the flags of `fanfold submit` for a job's start time, retention and metadata.
type jobOptionFlags struct {
	startAt, partitionBy string
	runIn, retain        time.Duration
	headers, attributes  []string
	signal               string
	version              string
}

func (f *jobOptionFlags) add(cmd *cobra.Command) {
	userinput.NonEmptyVar(cmd.Flags(), &f.startAt, "start-at", "", `delay the job until this time, such as 2026-11-23T08:00:00Z or "2026-11-23 08:00"`)
	userinput.DurationVar(cmd.Flags(), &f.runIn, "run-in", 0, "delay the job by this duration")
	userinput.PositiveDurationVar(cmd.Flags(), &f.retain, "retain", 0, "omit the flag for the default", "retention period after the job finishes (default: depends on its final state)")
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "header for the job's handlers, as NAME=VALUE (repeatable)")
	cmd.Flags().StringArrayVar(&f.attributes, "attribute", nil, "search attribute, as NAME=VALUE (repeatable)")
	cmd.Flags().StringVar(&f.signal, "signal", "", "signal-with-start, as NAME=JSON: signal the new job, or the existing one with the same --unique key")
	userinput.NonEmptyVar(cmd.Flags(), &f.version, "version", "", "pin the job to this worker version")
	userinput.NonEmptyVar(cmd.Flags(), &f.partitionBy, "partition-by", "", "JSON pointer to the partition in each task's input, such as /customer/id")
}

// fill writes the flags into a job.
func (f *jobOptionFlags) fill(job *apiv1.Job) (err error) {
	switch {
	case f.startAt != "" && f.runIn != 0:
		return exit.Usagef("--start-at and --run-in are mutually exclusive")
	case f.runIn > 0:
		job.Options.StartInMs = userinput.Millis(f.runIn)
		job.NotBeforeMs = time.Now().Add(f.runIn).UnixMilli() // for clusters that do not support StartInMs
	default:
		if job.NotBeforeMs, err = moment("start-at", f.startAt, time.Local); err != nil {
			return err
		}
	}
	job.RetainMs, job.Options.Version = userinput.Millis(f.retain), f.version
	if f.signal != "" {
		name, value, _ := strings.Cut(f.signal, "=")
		doc, err := userinput.Input([]byte(cmp.Or(value, "null")))
		if err != nil {
			return exit.With(exit.Usage, `quote it for the shell, as in --signal 'approved={"yes":true}'`, fmt.Errorf("signal %s is not valid JSON: %w", name, err))
		}
		job.Signal = &apiv1.JobSignal{Name: name, Value: doc}
	}
	if job.Options.Headers, err = pairs("header", f.headers); err != nil {
		return err
	}
	job.Options.Attributes, err = pairs("attribute", f.attributes)
	return err
}

// eachTask calls change with the options of every single-task step.
func eachTask(g *dag.Graph, change func(*dag.Options)) {
	for i := range g.Steps {
		if g.Steps[i].Kind == dag.StepTask {
			change(&g.Steps[i].Options)
		}
	}
}
