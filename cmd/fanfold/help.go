package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

// Cobra's template functions are global, and tests build command trees concurrently.
func init() {
	cobra.AddTemplateFunc("flagGroups", cli.FlagGroups)
	cobra.AddTemplateFunc("flagUsages", flagUsages)
}

// opaqueValue hides from pflag that a flag is a switch, after which it would print "[=true|false]".
type opaqueValue struct{ pflag.Value }

func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	shown.SortFlags = flags.SortFlags
	flags.VisitAll(func(flag *pflag.Flag) {
		copied := *flag
		if flag.Value.Type() == "bool" {
			copied.Value = opaqueValue{flag.Value}
		}
		shown.AddFlag(&copied)
	})
	return shown.FlagUsagesWrapped(100)
}

// usageTemplate differs from cobra's in three ways. The root's examples come first, flags are
// grouped and wrapped, and the aliases of top-level commands are not listed, because they are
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
{{- range $i, $group := flagGroups .LocalFlags}}

{{if .Title}}{{.Title}}{{else if $i}}Other flags{{else}}Flags{{end}}:
{{flagUsages .Flags | trimTrailingWhitespaces}}{{end}}
{{- if .HasAvailableInheritedFlags}}

Global flags:
{{flagUsages .InheritedFlags | trimTrailingWhitespaces}}{{end}}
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
