package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

func (a *app) schedule() *cobra.Command {
	return group("schedule", "Manage cron and interval schedules", a.scheduleSet(), a.scheduleList(), a.scheduleShow(), a.schedulePreview(),
		a.schedulePause(), a.scheduleResume(), a.scheduleTrigger(), a.scheduleBackfill(), a.scheduleDelete())
}

// onSchedule makes a command that takes the name of one schedule.
func (a *app) onSchedule(use, short string, do func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			return do(cmd, client, namespace, args[0])
		},
		ValidArgsFunction: a.completeSchedule(),
	}
	cmd.Flags().StringVar(&namespace, "namespace", "", `namespace (default "default")`)
	return cmd
}

// moment reads a time: with its offset from UTC, or without one as the clocks of zone show it, or a span from now, such
// as -24h. "" is 0.
func moment(flag, text string, zone *time.Location) (ms int64, err error) {
	if text == "" {
		return 0, nil
	}
	t, err := userinput.Moment(text, time.Now(), zone)
	if err != nil {
		return 0, exit.With(exit.Usage, `use a time such as 2026-11-23T08:00:00Z, "2026-11-23 08:00", 2026-11-23, or -24h for a day ago`,
			fmt.Errorf("--%s %w", flag, err))
	}
	return t.UnixMilli(), nil
}

// when prints a time, and nothing for none.
func when(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05Z")
}

// policy makes FIRE_ONCE of fire-once.
func policy(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }

// policyName makes fire-once of FIRE_ONCE.
func policyName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }
