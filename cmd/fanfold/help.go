package main

import "github.com/spf13/cobra"

// usageTemplate differs from cobra's in three ways. The root's examples come first, flag
// descriptions are wrapped, and the aliases of top-level commands are not listed, because they are
// mechanical plurals such as "devs".
const usageTemplate = `{{if not .HasParent}}Start here:
{{.Example}}

{{end}}Usage:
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
{{- if and .HasExample .HasParent}}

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

// addSection adds commands to root under a heading of --help. Commands in no section come last.
func addSection(root *cobra.Command, title string, commands []*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}
