package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// harmless are the names of the commands that may be suggested, besides the watchable ones and the
// groups. They read, or start something new. People paste a suggestion without reading it, so it
// must not change or remove anything that exists, and a command that is not listed never appears.
var harmless = []string{
	"attempts", "backup", "bench", "completion", "dev", "doctor", "exit-codes", "hash", "help", "jobs", "logs", "map", "mapreduce", "preview",
	"print", "result", "saved", "server", "submit", "table", "tasks", "verify", "version", "versions", "view", "watch",
}

// unknownCommand returns the error for a command that does not exist, with suggestions.
func unknownCommand(parent *cobra.Command, name string) error {
	parent.SuggestionsMinimumDistance = 2
	near := parent.SuggestionsFor(name)
	var suggestions []string
	for _, c := range parent.Commands() {
		if safeToSuggest(c) && slices.Contains(near, c.Name()) {
			suggestions = append(suggestions, c.CommandPath())
		}
	}
	if len(suggestions) == 0 {
		suggestions = inGroups(parent, name)
	}
	hint := "see `" + parent.CommandPath() + " --help` for its commands"
	if !parent.HasParent() && strings.TrimSuffix(name, "s") == "task" {
		suggestions = []string{"fanfold workflow list", "fanfold job list"}
	}
	if len(suggestions) > 0 {
		hint = "did you mean `" + strings.Join(suggestions, "` or `") + "`?"
	}
	return exit.With(exit.Usage, hint, exit.Usagef("%s has no command %q", parent.CommandPath(), name))
}

func safeToSuggest(c *cobra.Command) bool {
	isGroup := c.HasSubCommands() && c.Use == c.Name()
	return isGroup || slices.Contains(watchable, c.Name()) || slices.Contains(harmless, c.Name())
}

// inGroups returns the commands with a name one level further down, for a user who has left out the
// group, as in `fanfold status`.
func inGroups(parent *cobra.Command, name string) (paths []string) {
	const maxSuggestions = 3
	for _, group := range parent.Commands() {
		for _, c := range group.Commands() {
			visible := !group.Hidden && !c.Hidden
			if c.Name() == name && visible && safeToSuggest(c) {
				paths = append(paths, c.CommandPath())
			}
		}
	}
	return paths[:min(len(paths), maxSuggestions)]
}
