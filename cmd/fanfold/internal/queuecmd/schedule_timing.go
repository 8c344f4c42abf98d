package queuecmd

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// timingFlags are the flags that determine when a schedule runs.
type timingFlags struct {
	cron, zone, start, end string
	every, jitter, late    time.Duration
	missed, overlap        string
	missedMax              uint32
	flags                  *pflag.FlagSet
}

func (f *timingFlags) add(cmd *cobra.Command) {
	f.flags = cmd.Flags()
	userinput.NonEmptyVar(f.flags, &f.cron, "cron", "",
		`quoted cron expression: [second] minute hour day-of-month month day-of-week, or a macro such as @daily`)
	userinput.PositiveDurationVar(f.flags, &f.every, "every", 0, "the shortest interval is 1s",
		"interval between runs, at least 1s")
	userinput.NonEmptyVar(f.flags, &f.zone, "zone", "",
		"time zone of --cron, --start and --end, such as Europe/Berlin (default UTC)")
	userinput.NonEmptyVar(f.flags, &f.start, "start", "", `time before which the schedule does not run, or "none"`)
	userinput.NonEmptyVar(f.flags, &f.end, "end", "", `time from which the schedule no longer runs, or "none"`)
	userinput.DurationVar(f.flags, &f.jitter, "jitter", 0, "delay each run by a random amount up to this duration")
}

func (f *timingFlags) addPolicies(cmd *cobra.Command) {
	userinput.NonEmptyVar(f.flags, &f.missed, "missed", "fire-once", "policy for missed runs: fire-once, fire-all or skip")
	userinput.CountVar(f.flags, &f.missedMax, "missed-max", 0, "to run none, use --missed skip",
		"maximum number of missed runs to catch up with fire-all (default 100)")
	userinput.NonEmptyVar(f.flags, &f.overlap, "overlap", "skip",
		"policy when the previous job is still running: skip, allow, queue-one or cancel-old")
	userinput.DurationVar(f.flags, &f.late, "max-lateness", 0,
		"delay after which a run counts as missed; 0 means no limit, or 1m with --missed skip")
}

// fill copies the flags that were set into m, and leaves its other fields unchanged.
func (f *timingFlags) fill(m *apiv1.Schedule) error {
	if f.cron != "" && f.every != 0 {
		return exit.Usagef("--cron and --every are mutually exclusive")
	}
	if f.cron != "" {
		m.Cron, m.EveryMs = f.cron, 0
	}
	if f.every != 0 {
		m.EveryMs, m.Cron = userinput.Millis(f.every), ""
		m.Zone = "" // an interval has no time zone
	}
	if f.zone != "" {
		m.Zone = f.zone
	}
	for _, set := range []struct {
		flag string
		do   func()
	}{
		{"jitter", func() { m.JitterMs = userinput.Millis(f.jitter) }},
		{"missed", func() { m.Missed = policyEnum(f.missed) }},
		{"missed-max", func() { m.MissedMax = f.missedMax }},
		{"overlap", func() { m.Overlap = policyEnum(f.overlap) }},
		{"max-lateness", func() { m.LateMs = userinput.Millis(f.late) }},
	} {
		if f.flags.Changed(set.flag) {
			set.do()
		}
	}
	zone, err := zoneOf(m)
	if err != nil {
		return err
	}
	for _, bound := range []struct {
		flag, text string
		to         *int64
	}{{"start", f.start, &m.StartMs}, {"end", f.end, &m.EndMs}} {
		switch bound.text {
		case "":
		case "none":
			*bound.to = 0
		default:
			if *bound.to, err = cli.ParseTime(bound.flag, bound.text, zone); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkEnd rejects an --end in the past, because the schedule would never run.
func (f *timingFlags) checkEnd(m *apiv1.Schedule) error {
	if f.end == "" || m.GetEndMs() == 0 || m.GetEndMs() > time.Now().UnixMilli() {
		return nil
	}
	return exit.With(exit.Usage, "to stop a schedule, use `fanfold schedule pause` or `delete`",
		errors.New("--end "+f.end+" is in the past: the schedule would never run"))
}

// policyEnum converts a flag value such as fire-once to FIRE_ONCE.
func policyEnum(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }

// policyName converts FIRE_ONCE to fire-once.
func policyName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }

// zoneOf returns the time zone in which times for a schedule are read. An interval schedule has no
// zone, and uses this machine's.
func zoneOf(m *apiv1.Schedule) (*time.Location, error) {
	switch {
	case m.GetZone() == "" && m.GetCron() == "":
		return time.Local, nil
	case m.GetZone() == "" || m.GetZone() == "UTC":
		return time.UTC, nil
	}
	rules, err := tzdata.Load(m.GetZone())
	if err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	return time.LoadLocationFromTZData(m.GetZone(), rules)
}

// storedZone returns the time zone of the named schedule. For a missing schedule it returns UTC,
// and the caller's next request reports the error.
func storedZone(ctx context.Context, client *apiclient.Client, namespace, name string) (*time.Location, error) {
	m, err := storedSchedule(ctx, client, namespace, name)
	if m == nil || err != nil {
		return time.UTC, err
	}
	return zoneOf(m.GetSchedule())
}

// inZone formats a time in zone, with the zone's name.
func inZone(ms int64, zone *time.Location) string {
	name := " (" + zone.String() + ")"
	if zone == time.Local {
		name = " (local time)"
	}
	return time.UnixMilli(ms).In(zone).Format(time.RFC3339) + name
}
