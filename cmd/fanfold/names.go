package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// commandAliases are the names that users of kubectl, docker and git expect.
var otherNames = map[string][]string{
	"list":   {"ls"},
	"show":   {"get", "describe"},
	"delete": {"rm"},
	"remove": {"rm"},
}

// addAliases gives the descendants of cmd their aliases, unless a sibling has that name. Top-level
// groups also get their plural.
func alias(cmd *cobra.Command) {
	taken := map[string]bool{}
	for _, c := range cmd.Commands() {
		taken[c.Name()] = true
	}
	for _, c := range cmd.Commands() {
		names := slices.Clone(otherNames[c.Name()])
		if c.HasSubCommands() && !strings.HasSuffix(c.Name(), "s") && cmd.Parent() == nil {
			plural := c.Name() + "s"
			if strings.HasSuffix(c.Name(), "ch") {
				plural = c.Name() + "es"
			}
			names = append(names, plural)
		}
		for _, name := range names {
			if !taken[name] {
				taken[name] = true
				c.Aliases = append(c.Aliases, name)
			}
		}
		alias(c)
	}
}

// unknownCommand returns the error for a command that does not exist, with suggestions.
func unknown(parent *cobra.Command, name string) error {
	parent.SuggestionsMinimumDistance = 2
	var suggestions []string
	for _, near := range parent.SuggestionsFor(name) {
		suggestions = append(suggestions, parent.CommandPath()+" "+near)
	}
	err := exit.Usagef("%s has no command %q", parent.CommandPath(), name)
	if len(suggestions) == 0 {
		return err
	}
	return exit.With(exit.Usage, "did you mean `"+strings.Join(suggestions, "` or `")+"`?", err)
}
