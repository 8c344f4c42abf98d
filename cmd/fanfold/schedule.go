package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

func (a *app) schedule() *cobra.Command {
	return group("schedule", "Manage cron and interval schedules", a.scheduleSet(), a.scheduleList(), a.scheduleShow(), a.schedulePreview(),
		a.schedulePause(), a.scheduleResume(), a.scheduleTrigger(), a.scheduleBackfill(), a.scheduleDelete())
}

// onSchedule returns a command whose argument is a schedule name.
func (a *app) onSchedule(use, short string, do nameAction) *cobra.Command {
	return a.onID(use, short, a.completeSchedule(), do)
}

// ParseTime parses the value of a time flag into Unix milliseconds. The value is a time with a UTC
// offset, a local time in zone, or a duration from now, such as -24h. It returns 0 for "".
func moment(flag, text string, zone *time.Location) (ms int64, err error) {
	if text == "" {
		return 0, nil
	}
	t, err := userinput.ParseTime(text, time.Now(), zone)
	if err != nil {
		return 0, exit.With(exit.Usage, `use a time such as 2026-11-23T08:00:00Z, "2026-11-23 08:00", 2026-11-23, or -24h for a day ago`,
			fmt.Errorf("--%s %w", flag, err))
	}
	return t.UnixMilli(), nil
}

// policyEnum converts a flag value such as fire-once to FIRE_ONCE.
func policy(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }

// policyName converts FIRE_ONCE to fire-once.
func policyName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }
