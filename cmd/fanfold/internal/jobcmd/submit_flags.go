package jobcmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// jobOptionFlags are the flags of `fanfold submit` for a job's start time, retention and metadata.
type jobOptionFlags struct {
	startAt, partitionBy string
	runIn, retain        time.Duration
	headers, attributes  []string
	signal, request      string
	version              string
}

func (f *jobOptionFlags) add(cmd *cobra.Command) {
	userinput.NonEmptyVar(cmd.Flags(), &f.startAt, "start-at", "",
		`delay the job until this time, such as 2026-11-23T08:00:00Z or "2026-11-23 08:00"`)
	userinput.DurationVar(cmd.Flags(), &f.runIn, "run-in", 0, "delay the job by this duration")
	userinput.PositiveDurationVar(cmd.Flags(), &f.retain, "retain", 0, "omit the flag for the default",
		"retention period after the job finishes (default: depends on its final state)")
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "header for the job's handlers, as NAME=VALUE (repeatable)")
	cmd.Flags().StringArrayVar(&f.attributes, "attribute", nil, "search attribute, as NAME=VALUE (repeatable)")
	cmd.Flags().StringVar(&f.signal, "signal", "",
		"signal-with-start, as NAME=JSON: signal the new job, or the existing one with the same --unique key")
	cmd.Flags().StringVar(&f.request, "request", "", "like --signal, but wait for the job's reply and print it instead of the job's ID")
	userinput.NonEmptyVar(cmd.Flags(), &f.version, "version", "", "pin the job to this worker version")
	userinput.NonEmptyVar(cmd.Flags(), &f.partitionBy, "partition-by", "",
		"JSON pointer to the partition in each task's input, such as /customer/id")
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
		if job.NotBeforeMs, err = cli.ParseTime("start-at", f.startAt, time.Local); err != nil {
			return err
		}
	}
	job.RetainMs, job.Options.Version = userinput.Millis(f.retain), f.version
	if f.signal != "" && f.request != "" {
		return exit.Usagef("--signal and --request are mutually exclusive")
	}
	if text := f.signal + f.request; text != "" {
		name, value, _ := strings.Cut(text, "=")
		doc, err := userinput.Input([]byte(cmp.Or(value, "null")))
		if err != nil {
			return exit.With(exit.Usage, `quote it for the shell, as in --signal 'approved={"yes":true}'`,
				fmt.Errorf("signal %s is not valid JSON: %w", name, err))
		}
		job.Signal = &apiv1.JobSignal{Name: name, Value: doc, Request: f.request != ""}
	}
	if job.Options.Headers, err = parsePairs("header", f.headers); err != nil {
		return err
	}
	job.Options.Attributes, err = parsePairs("attribute", f.attributes)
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

// parsePairs parses the values of a repeatable flag of the form NAME=VALUE.
func parsePairs(flag string, given []string) (map[string]string, error) {
	if len(given) == 0 {
		return nil, nil
	}
	all := make(map[string]string)
	for _, g := range given {
		name, value, ok := strings.Cut(g, "=")
		if !ok || name == "" {
			return nil, exit.Usagef("invalid --%s %q: expected NAME=VALUE", flag, g)
		}
		all[name] = value
	}
	return all, nil
}

// uniqueFlags are the flags of `fanfold submit` that deduplicate a job or add it to a batch.
type uniqueFlags struct {
	unique, scope, conflict, shared   string
	ttl                               time.Duration
	throttle, debounce, latest, batch string
}

// derivedKey is the value of a bare --unique, which derives the key from the input.
const derivedKey = "="

func (f *uniqueFlags) add(flags *pflag.FlagSet) {
	userinput.NonEmptyVar(flags, &f.unique, "unique", "",
		"allow only one unfinished job with this key; without a value, the key is derived from the input")
	flags.Lookup("unique").NoOptDefVal = derivedKey
	flags.StringVar(&f.scope, "unique-scope", "",
		"how long the unique key is held: until-done (default), until-success or until-start")
	userinput.DurationVar(flags, &f.ttl, "unique-ttl", 0,
		"release the unique key after this duration at the latest (default: never)")
	flags.StringVar(&f.conflict, "on-conflict", "",
		"what to do if the key is taken: existing (default), replace, reject, or wait to run in order of submission")
	userinput.NonEmptyVar(flags, &f.shared, "shared-scope", "",
		"share the unique key with all workflows that name this scope; requires --on-conflict wait or reject")
	userinput.NonEmptyVar(flags, &f.throttle, "throttle", "", "accept at most one job per period, as KEY=DURATION")
	userinput.NonEmptyVar(flags, &f.debounce, "debounce", "",
		"start this long after the last submission, with its input, as KEY=DURATION[,MAX]")
	userinput.NonEmptyVar(flags, &f.latest, "keep-latest", "",
		"for this key, run one job at a time and keep only the latest one waiting")
	userinput.NonEmptyVar(flags, &f.batch, "batch", "", "ID of the batch to add the job to")
}

// fill writes the flags into the options of a job.
func (f *uniqueFlags) fill(o *apiv1.JobOptions) error {
	o.Batch = f.batch
	given := 0
	for _, v := range []string{f.unique, f.throttle, f.debounce, f.latest} {
		if v != "" {
			given++
		}
	}
	switch {
	case given > 1:
		return exit.Usagef("--unique, --throttle, --debounce and --keep-latest are mutually exclusive")
	case f.unique == "" && (f.scope != "" || f.ttl != 0):
		return exit.Usagef("--unique-scope and --unique-ttl require --unique")
	case f.unique == "" && f.shared != "":
		return exit.Usagef("--shared-scope requires --unique")
	case f.conflict != "" && f.unique == "" && f.throttle == "":
		return exit.Usagef("--on-conflict requires --unique or --throttle")
	}
	u := &apiv1.Unique{Scope: f.scope, OnConflict: f.conflict, SharedScope: f.shared}
	var err error
	switch {
	case f.unique != "":
		u.Mode, u.PeriodMs = "unique", userinput.Millis(f.ttl)
		if f.unique != derivedKey {
			u.Key = f.unique
		}
	case f.throttle != "":
		u.Mode = "throttle"
		u.Key, u.PeriodMs, _, err = parseKeyedPeriod("--throttle", f.throttle)
	case f.debounce != "":
		u.Mode = "debounce"
		u.Key, u.PeriodMs, u.MaxMs, err = parseKeyedPeriod("--debounce", f.debounce)
	case f.latest != "":
		u.Mode, u.Key = "keep-latest", f.latest
	default:
		return nil
	}
	o.Unique = u
	return err
}

// parseKeyedPeriod parses KEY=DURATION[,MAX]. The durations are returned in milliseconds.
func parseKeyedPeriod(flag, text string) (key string, period, maxMS int64, err error) {
	key, periods, found := strings.CutLast(text, "=")
	if !found || key == "" {
		return "", 0, 0, exit.Usagef("invalid %s %q: expected KEY=DURATION", flag, text)
	}
	first, second, two := strings.Cut(periods, ",")
	d, err := userinput.ParseDuration(first)
	if err != nil || d <= 0 {
		return "", 0, 0, exit.Usagef("%s: %q is not a positive duration, such as 5s or 2m", flag, first)
	}
	if two {
		m, err := userinput.ParseDuration(second)
		if err != nil || m <= 0 {
			return "", 0, 0, exit.Usagef("%s: %q is not a positive duration, such as 5s or 2m", flag, second)
		}
		maxMS = userinput.Millis(m)
	}
	return key, userinput.Millis(d), maxMS, nil
}
