package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpGroups are the sections of `fanfold --help` and of the command reference. Commands that are
// in none of them are listed last.
var helpGroups = []struct {
	title    string
	commands []string
}{
	{"Run", []string{"dev", "server", "worker", "map", "mapreduce", "config"}},
	{"Jobs", []string{"submit", "job", "explain", "dead", "signal", "batch", "workflow"}},
	{"Queues and schedules", []string{"queue", "limit", "schedule", "webhook"}},
	{"Cluster", []string{
		"cluster", "top", "doctor", "backup", "restore", "namespace", "token", "tls", "audit",
		"context", "debug",
	}},
	{"Testing", []string{"bench", "chaos"}},
}

// usageTemplate differs from cobra's in two ways. It wraps flag descriptions, and it does not list
// the aliases of top-level commands, which are mechanical plurals such as "devs".
const usageTemplate = `Usage:
{{- if .HasAvailableSubCommands}}
  {{.CommandPath}} COMMAND{{end}}
{{- if or (not .HasAvailableSubCommands) (ne .Use .Name)}}
  {{.UseLine}}{{end}}
{{- if and .Aliases .Parent.HasParent}}

Aliases:
  {{.NameAndAliases}}{{end}}
{{- $commands := .Commands}}{{range $group := .Groups}}

{{.Title}}:{{range $commands}}{{if eq .GroupID $group.ID}}
  {{rpad .Name .NamePadding}} {{.Short}}{{end}}{{end}}{{end}}
{{- if .HasAvailableSubCommands}}

{{if .Groups}}Other{{else}}Commands{{end}}:
{{- range $commands}}{{if and (not .GroupID) (or .IsAvailableCommand (eq .Name "help"))}}
  {{rpad .Name .NamePadding}} {{.Short}}{{end}}{{end}}{{end}}
{{- if .HasExample}}

Examples:
{{.Example}}{{end}}
{{- if .HasAvailableLocalFlags}}

Flags:
{{.LocalFlags.FlagUsagesWrapped 100 | trimTrailingWhitespaces}}{{end}}
{{- if .HasAvailableInheritedFlags}}

Global flags:
{{.InheritedFlags.FlagUsagesWrapped 100 | trimTrailingWhitespaces}}{{end}}
{{- if .HasAvailableSubCommands}}

Run "{{.CommandPath}} COMMAND --help" for details about a command.{{end}}
`

// describe adds the groups, the examples and the layout of --help to a complete command tree.
func describe(root *cobra.Command) {
	root.SetUsageTemplate(usageTemplate)
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(g.commands, cmd.Name()) {
				cmd.GroupID = g.title
			}
		}
	}
	addExamples(root)
}

func addExamples(cmd *cobra.Command) {
	if lines := examples[cmd.CommandPath()]; lines != nil {
		cmd.Example = "  " + strings.Join(lines, "\n  ")
	}
	for _, sub := range cmd.Commands() {
		addExamples(sub)
	}
}
