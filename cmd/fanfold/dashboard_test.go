package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

// Every command on jobs, queues, workers, schedules, dead jobs, limits, batches, namespaces and
// signals has a counterpart in the dashboard, or states why it has none.
func TestDashboard_HasAControlForEachVerb(t *testing.T) {
	var pages strings.Builder
	files, err := filepath.Glob("../../cluster/internal/dashboard/pages/*.html")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		pages.Write(text)
	}
	groups := []string{"job", "queue", "worker", "schedule", "dead", "limit", "batch", "namespace", "signal"}
	verbs := map[string]int{}
	for _, cmd := range listedAndHidden(newRoot(nil, nil, nil)) {
		path := strings.Fields(cmd.CommandPath())[1:]
		control, reason := cmd.Annotations[cli.ControlKey], cmd.Annotations[cli.NoControlKey]
		if len(path) != 2 || !slices.Contains(groups, path[0]) {
			if control != "" || reason != "" {
				t.Errorf("`%s` has a dashboard annotation that nothing checks", cmd.CommandPath())
			}
			continue
		}
		verbs[path[0]]++
		if control == "" {
			control = strings.Join(path, ".")
		}
		switch found := has(pages.String(), control); {
		case !found && reason == "":
			t.Errorf("`%s` has no counterpart in the dashboard (%q): add one, or set the command's Annotations "+
				"with cli.DashboardControl or cli.NoDashboardControl", cmd.CommandPath(), control)
		case found && reason != "":
			t.Errorf("`%s` has the control %q, but states that it has none", cmd.CommandPath(), control)
		}
	}
	for _, group := range groups {
		if verbs[group] == 0 {
			t.Errorf("`fanfold %s` has no verbs", group)
		}
	}
}

// listedAndHidden returns cmd and all commands below it.
func listedAndHidden(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, listedAndHidden(sub)...)
	}
	return all
}

func has(pages, control string) bool {
	if page, ok := strings.CutPrefix(control, "page "); ok {
		return strings.Contains(pages, `{{define "`+page+`"}}`)
	}
	return strings.Contains(pages, `"`+control+`"`)
}
