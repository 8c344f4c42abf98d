package main

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// uniqueFlags are the flags of `fanfold submit` that deduplicate a job or add it to a batch.
type uniqueFlags struct {
	unique, scope, conflict           string
	ttl                               time.Duration
	throttle, debounce, latest, batch string
}

// derivedKey is the value of a bare --unique, which derives the key from the input.
const derivedKey = "="

func (f *uniqueFlags) add(flags *pflag.FlagSet) {
	userinput.NonEmptyVar(flags, &f.unique, "unique", "", "allow only one unfinished job with this key; without a value, the key is derived from the input")
	flags.Lookup("unique").NoOptDefVal = derivedKey
	flags.StringVar(&f.scope, "unique-scope", "", "how long the unique key is held: until-done (default), until-success or until-start")
	userinput.DurationVar(flags, &f.ttl, "unique-ttl", 0, "release the unique key after this duration at the latest (default: never)")
	flags.StringVar(&f.conflict, "on-conflict", "", "what to do if the key is taken: existing (default), replace or reject")
	userinput.NonEmptyVar(flags, &f.throttle, "throttle", "", "accept at most one job per period, as KEY=DURATION")
	userinput.NonEmptyVar(flags, &f.debounce, "debounce", "", "start this long after the last submission, with its input, as KEY=DURATION[,MAX]")
	userinput.NonEmptyVar(flags, &f.latest, "keep-latest", "", "for this key, run one job at a time and keep only the latest one waiting")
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
	case f.conflict != "" && f.unique == "" && f.throttle == "":
		return exit.Usagef("--on-conflict requires --unique or --throttle")
	}
	u := &apiv1.Unique{Scope: f.scope, OnConflict: f.conflict}
	var err error
	switch {
	case f.unique != "":
		u.Mode, u.PeriodMs = "unique", userinput.Millis(f.ttl)
		if f.unique != derivedKey {
			u.Key = f.unique
		}
	case f.throttle != "":
		u.Mode = "throttle"
		u.Key, u.PeriodMs, _, err = keyed("--throttle", f.throttle)
	case f.debounce != "":
		u.Mode = "debounce"
		u.Key, u.PeriodMs, u.MaxMs, err = keyed("--debounce", f.debounce)
	case f.latest != "":
		u.Mode, u.Key = "keep-latest", f.latest
	default:
		return nil
	}
	o.Unique = u
	return err
}

// parseKeyedPeriod parses KEY=DURATION[,MAX]. The durations are returned in milliseconds.
func keyed(flag, text string) (key string, period, maxMS int64, err error) {
	at := strings.LastIndexByte(text, '=')
	if at < 1 {
		return "", 0, 0, exit.Usagef("invalid %s %q: expected KEY=DURATION", flag, text)
	}
	first, second, two := strings.Cut(text[at+1:], ",")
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
	return text[:at], userinput.Millis(d), maxMS, nil
}
