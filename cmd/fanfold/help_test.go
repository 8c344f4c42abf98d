package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	chaos "github.com/fanfold/fanfold/jepsen-lite/cli"
)

// listed returns cmd and the commands below it that --help lists, parents first.
func listed(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			all = append(all, listed(sub)...)
		}
	}
	return all
}

var (
	exampleCommand = regexp.MustCompile(`(?m)(?:^ *|\| |\$\()fanfold (.*?)\)?$`)
	exampleWord    = regexp.MustCompile(`'[^']*'|\S+`)
)

func TestHelp_EveryCommandHasAValidExample(t *testing.T) {
	for _, cmd := range listed(newRoot(nil, nil, nil)) {
		path := cmd.CommandPath()
		if n := len(cmd.Short); n == 0 || n > 80 {
			t.Errorf("%s: the summary has %d characters, want 1 to 80", path, n)
		}
		lines := exampleCommand.FindAllStringSubmatch(strings.ReplaceAll(cmd.Example, "\\\n", ""), -1)
		if len(lines) == 0 {
			t.Errorf("%s has no example: set its Example field with cli.Examples", path)
		}
		for _, line := range lines {
			words := exampleWord.FindAllString(line[1], -1)
			for i := range words {
				words[i] = strings.Trim(words[i], "'")
			}
			found, args, err := newRoot(nil, nil, nil).Find(words)
			if err == nil {
				err = found.ParseFlags(args)
			}
			if err == nil {
				err = found.ValidateArgs(found.Flags().Args())
			}
			if names, absent := found.Flags().GetStringSlice("nemesis"); err == nil && absent == nil {
				err = chaos.CheckNemeses(names)
			}
			switch {
			case err != nil:
				t.Errorf("fanfold %s: %v", line[1], err)
			case !strings.HasPrefix(found.CommandPath(), path):
				t.Errorf("fanfold %s is not an example of %s", line[1], path)
			case found.Use == found.Name() && found.Flags().NArg() > 0:
				t.Errorf("fanfold %s: %s has no such subcommand", line[1], found.CommandPath())
			}
		}
	}
}

func TestHelp_CommandsAreGrouped(t *testing.T) {
	var ungrouped []string
	for _, cmd := range newRoot(nil, nil, nil).Commands() {
		if cmd.GroupID == "" && cmd.IsAvailableCommand() {
			ungrouped = append(ungrouped, cmd.Name())
		}
	}
	if want := []string{"exit-codes", "version"}; !slices.Equal(ungrouped, want) {
		t.Errorf("commands in no section of --help: %v, want %v", ungrouped, want)
	}
}

func TestHelp_ASwitchShowsNoValue(t *testing.T) {
	for _, cmd := range listed(newRoot(nil, nil, nil)) {
		if usage := cmd.UsageString(); strings.Contains(usage, "[=true") {
			t.Errorf("%s:\n%s", cmd.CommandPath(), usage)
		}
	}
}

// flagLine matches the start of a flag's entry in --help.
var flagLine = regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([a-z-]+)`)

func TestHelp_LongFlagListsAreGrouped(t *testing.T) {
	for _, path := range []string{"submit", "server", "map", "config print"} {
		words := strings.Fields(path)
		cmd, _, err := newRoot(nil, nil, nil).Find(words)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		run(t.Context(), append(words, "--help"), nil, &out, io.Discard)
		grouped, _, found := strings.Cut(out.String(), "\nOther flags:\n")
		if !found {
			t.Fatalf("%s has no flag groups:\n%s", path, &out)
		}
		times := map[string]int{}
		for _, match := range flagLine.FindAllStringSubmatch(grouped, -1) {
			times[match[1]]++
		}
		// Only these two flags may be hidden.
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if n := times[f.Name]; n != 1 && f.Name != child.ParentFlag && f.Name != "wait-for-peers" {
				t.Errorf("%s --%s is shown in %d groups, want 1: see cli.GroupFlags", path, f.Name, n)
			}
		})
	}
}

// Each command is mistyped by one letter. The expected names are not derived from the list that the
// suggestions use.
func TestSuggestions_NeverChangeOrRemoveAnything(t *testing.T) {
	changes := regexp.MustCompile(`\b(add|backfill|bind|budget|cancel|change|close|delete|discard|drain|finish|hold|init|pause|purge|remove|` +
		`renew|reopen|replace|replay|restore|resume|retry|revoke|roll|rotate|send|set|skip|start|stop|transfer|trigger|undrain|use)\b`)
	suggested := 0
	for _, cmd := range listed(newRoot(nil, nil, nil))[1:] {
		if parent := cmd.Parent(); parent.Use != parent.Name() || parent.RunE == nil {
			continue // not a group, so a mistyped word is an argument
		}
		var errOut strings.Builder
		words := strings.Fields(cmd.CommandPath() + "x")[1:]
		run(t.Context(), words, nil, io.Discard, &errOut)
		_, suggestion, found := strings.Cut(errOut.String(), "did you mean")
		if found {
			suggested++
		}
		if changes.MatchString(suggestion) {
			t.Errorf("%v: did you mean%s", words, suggestion)
		}
	}
	if suggested < 50 {
		t.Errorf("only %d mistyped commands got a suggestion", suggested)
	}
}

// Every duration flag accepts days and weeks. The chaos command is exempt: its flags belong to
// jepsen-lite.
func TestFlags_ASpanOfTimeHasOneSpelling(t *testing.T) {
	spans := 0
	var check func(*cobra.Command)
	check = func(command *cobra.Command) {
		command.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			spans++
			old := f.Value.String()
			if err := f.Value.Set("2w1d"); err != nil {
				t.Errorf("%s --%s (%s): %v", command.CommandPath(), f.Name, old, err)
			}
		})
		for _, sub := range command.Commands() {
			if sub.Name() != "chaos" {
				check(sub)
			}
		}
	}
	check(newRoot(nil, nil, nil))
	if spans < 15 {
		t.Errorf("only %d flags are spans of time", spans)
	}
}
