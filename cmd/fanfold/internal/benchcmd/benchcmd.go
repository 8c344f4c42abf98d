// Package benchcmd implements the commands bench and chaos. It parses their flags and prints their
// results; the workloads are in the packages bench and databench, and in jepsen-lite.
package benchcmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	chaos "github.com/fanfold/fanfold/jepsen-lite/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{benchCmd(a), chaosCmd()}
}

// chaosCmd embeds the jepsen-lite commands, and passes on their exit codes.
func chaosCmd() *cobra.Command {
	cmd := chaos.Command("chaos", "chaos")
	cmd.Example = cli.Examples(
		"fanfold chaos app --worker './shop worker' --load './shop load' --check './shop audit'",
		"fanfold chaos run --nemesis kill-leader")
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return exit.With(exit.Usage, chaosFlagHint(cmd, err), err)
	})
	addChaosExamples(cmd)
	for _, sub := range cmd.Commands() {
		if sub.Args != nil { // otherwise a wrong argument exits like a failed test
			sub.Args = cli.Args(sub.Args)
		}
		run := sub.RunE
		if run == nil {
			continue
		}
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			err := run(cmd, args)
			if coded, ok := errors.AsType[*chaos.Error](err); ok {
				return exit.With(exit.Code(coded.Code), "", err)
			}
			return err
		}
	}
	return cmd
}

// chaosFlagHint names the commands for users that have a flag which was given to another, if any do.
func chaosFlagHint(chaos *cobra.Command, err error) string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return ""
	}
	flag := unknown.GetSpecifiedName()
	var owners []string
	for _, sub := range chaos.Commands() {
		forUsers := sub.GroupID != ""
		if forUsers && sub.Flags().Lookup(flag) != nil {
			owners = append(owners, "`"+sub.CommandPath()+" --"+flag+"`")
		}
	}
	if len(owners) == 0 {
		return ""
	}
	return "did you mean " + strings.Join(owners, " or ") + "?"
}

// addChaosExamples gives examples to the descendants of cmd, which jepsen-lite declares.
func addChaosExamples(cmd *cobra.Command) {
	examples := map[string]string{
		"bugbank": "fanfold chaos bugbank --bug nofence",
		"plant":   "fanfold chaos bugbank plant nofence",
		"digest":  "fanfold chaos digest results",
		"list":    "fanfold chaos list",
		"matrix":  "fanfold chaos matrix --tier smoke --dir results",
		"run":     "fanfold chaos run --workload submit --nemesis kill-leader,partition-half --time 1m",
		"sim":     "fanfold chaos sim --seeds 1000",
	}
	for _, sub := range cmd.Commands() {
		if line, ok := examples[sub.Name()]; ok {
			sub.Example = cli.Examples(line)
		}
		addChaosExamples(sub)
	}
}
