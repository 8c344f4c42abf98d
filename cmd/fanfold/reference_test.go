package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var rewrite = flag.Bool("rewrite", false, "regenerate "+referencePage)

const (
	referencePage = "../../docs/reference/commands.md"
	regenerate    = "go test ./cmd/fanfold -run TestReference -rewrite"
)

func TestReference_IsCurrent(t *testing.T) {
	t.Setenv("FANFOLD_ADDR", "") // it is the default of --address
	want := reference(newRoot(nil, nil, nil))
	if *rewrite {
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.ReplaceAll(string(page), "\r\n", "\n"), want); diff != "" {
		t.Errorf("%s is out of date; run `%s`\n%s", referencePage, regenerate, diff)
	}
}

// reference renders the help of all commands as one Markdown page.
func reference(root *cobra.Command) string {
	var index, body strings.Builder
	for _, group := range append(slices.Clone(root.Groups()), &cobra.Group{Title: "Other"}) {
		var links []string
		fmt.Fprintf(&body, "\n## %s\n", group.Title)
		for _, top := range root.Commands() {
			if top.GroupID != group.ID || !top.IsAvailableCommand() {
				continue
			}
			links = append(links, fmt.Sprintf("[%s](#fanfold-%[1]s)", top.Name()))
			for _, cmd := range listed(top) {
				writeCommand(&body, cmd)
			}
		}
		fmt.Fprintf(&index, "| %s | %s |\n", group.Title, strings.Join(links, ", "))
	}
	return fmt.Sprintf(`# Command reference

Every command and flag, as printed by %s. [Using the command line](cli.md) covers
connections, output formats and value syntax. This page is generated from the commands: to update
it, run %s.

| Group | Commands |
|---|---|
%s
## Global flags
%s%s`, "`--help`", "`"+regenerate+"`", &index, flagTable(root.PersistentFlags()), &body)
}

func writeCommand(b *strings.Builder, cmd *cobra.Command) {
	level := "####"
	if !cmd.Parent().HasParent() {
		level = "###"
	}
	fmt.Fprintf(b, "\n%s %s\n\n%s.\n", level, cmd.CommandPath(), markdown(cmd.Short))
	if cmd.Use != cmd.Name() {
		fmt.Fprintf(b, "\nUsage: `%s %s`\n", cmd.Parent().CommandPath(), cmd.Use)
	}
	if cmd.Long != "" {
		fmt.Fprintf(b, "\n%s\n", markdown(cmd.Long))
	}
	example := strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n")
	fmt.Fprintf(b, "\n```sh%s\n```\n%s", example, flagTable(cmd.LocalFlags()))
}

func flagTable(flags *pflag.FlagSet) string {
	var rows strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + kind)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		// A description that states its default wins: some defaults depend on the machine.
		zero := slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue)
		if !zero && !strings.Contains(usage, "(default") {
			usage += " (default " + f.DefValue + ")"
		}
		fmt.Fprintf(&rows, "| `%s` | %s |\n", name, strings.ReplaceAll(markdown(usage), "|", `\|`))
	})
	if rows.Len() == 0 {
		return ""
	}
	return "\n| Flag | Description |\n|---|---|\n" + rows.String()
}

var codeOrMarkup = regexp.MustCompile("`[^`]*`|[*<]")

// markdown escapes the characters of a help text that Markdown would interpret outside code spans.
func markdown(text string) string {
	return codeOrMarkup.ReplaceAllStringFunc(text, func(s string) string {
		if len(s) > 1 {
			return s
		}
		return `\` + s
	})
}
