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

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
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

// minCommon is how many commands must have a flag for the page to describe it once, at the top.
const minCommon = 5

// minShared is how many flags a command must share with an earlier one to refer to it instead of
// repeating them.
const minShared = 3

// commandPages are the pages that say more about a command than its help, which is then left out.
var commandPages = map[string]string{
	"fanfold backup":           "../backup.md",
	"fanfold debug skip":       "../operations.md#skipping-a-log-entry-that-crashes-every-node",
	"fanfold exit-codes":       "../errors.md#exit-codes",
	"fanfold job retry":        "workflows.md#retrying",
	"fanfold map":              "map.md",
	"fanfold mapreduce":        "../guides/streaming.md",
	"fanfold namespace delete": "../namespaces.md#deleting-a-namespace",
	"fanfold restore":          "../backup.md#restore",
	"fanfold worker exec":      "cli.md#tasks-in-any-language",
	"fanfold worker watch":     "../guides/files.md#watching-for-new-files",
}

// toolPages are the pages of the commands that measure and test. Their subcommands and flags are
// left to --help.
var toolPages = map[string]string{
	"fanfold bench": "performance.md",
	"fanfold chaos": "../guides/testing.md#chaos-testing-your-application",
}

// referenceWriter renders commands, and remembers where it has described each flag.
type referenceWriter struct {
	strings.Builder
	common      map[flagHelp]bool
	describedBy map[flagHelp]*cobra.Command
}

// flagHelp is a flag as --help shows it.
type flagHelp struct{ name, syntax, usage string }

// reference renders the help of all commands as one Markdown page.
func reference(root *cobra.Command) string {
	w := &referenceWriter{common: map[flagHelp]bool{}, describedBy: map[flagHelp]*cobra.Command{}}
	var common []flagHelp
	uses := map[flagHelp]int{}
	for _, top := range root.Commands() {
		if toolPages[top.CommandPath()] != "" {
			continue
		}
		for _, cmd := range listed(top) {
			for _, f := range visibleFlags(cmd.LocalFlags()) {
				if uses[f]++; uses[f] == minCommon {
					w.common[f] = true
					common = append(common, f)
				}
			}
		}
	}
	var index strings.Builder
	for _, group := range append(slices.Clone(root.Groups()), &cobra.Group{Title: "Other"}) {
		var links []string
		fmt.Fprintf(w, "\n## %s\n", group.Title)
		for _, top := range root.Commands() {
			if top.GroupID != group.ID || !top.IsAvailableCommand() {
				continue
			}
			links = append(links, fmt.Sprintf("[%s](#fanfold-%[1]s)", top.Name()))
			fmt.Fprintf(w, "\n### %s\n", top.CommandPath())
			if page := toolPages[top.CommandPath()]; page != "" {
				fmt.Fprintf(w, "\n%s. See [its page](%s), and `--help` for its subcommands and flags.\n", markdown(top.Short), page)
				continue
			}
			for _, cmd := range listed(top) {
				w.writeCommand(cmd)
			}
		}
		fmt.Fprintf(&index, "| %s | %s |\n", group.Title, strings.Join(links, ", "))
	}
	return fmt.Sprintf(`# Command reference

This page describes the commands and their flags. %s also has examples, and
[Using the command line](cli.md) covers connections, output formats and value syntax. To regenerate
the page, run %s.

| Group | Commands |
|---|---|
%s
## Common flags

Every command takes these:

%s
Commands whose usage shows them take these:

%s%s`, "`--help`", "`"+regenerate+"`", &index, flagList(visibleFlags(root.PersistentFlags())), flagList(common), w.String())
}

func (w *referenceWriter) writeCommand(cmd *cobra.Command) {
	usage := cmd.Parent().CommandPath() + " " + cmd.Use
	flags := visibleFlags(cmd.LocalFlags())
	if cmd.CommandPath() == "fanfold config print" { // its help refers to the flags of fanfold server
		flags = nil
	}
	shared := map[*cobra.Command][]string{}
	for _, f := range flags {
		if first := w.describedBy[f]; first != nil {
			shared[first] = append(shared[first], "`--"+f.name+"`")
		}
	}
	var own []flagHelp
	var earlier []*cobra.Command
	for _, f := range flags {
		switch first := w.describedBy[f]; {
		case w.common[f]:
			usage += " [--" + f.name + "=...]"
		case first == nil:
			w.describedBy[f] = cmd
			own = append(own, f)
		case len(shared[first]) < minShared:
			own = append(own, f)
		case !slices.Contains(earlier, first):
			earlier = append(earlier, first)
		}
	}
	if usage == cmd.CommandPath() && !cmd.Parent().HasParent() {
		fmt.Fprintf(w, "\n%s.\n", markdown(cmd.Short))
	} else {
		fmt.Fprintf(w, "\n**`%s`**\\\n%s.\n", usage, markdown(cmd.Short))
	}
	if page := commandPages[cmd.CommandPath()]; page != "" {
		fmt.Fprintf(w, "See the [full description](%s).\n", page)
	} else if cmd.Long != "" {
		fmt.Fprintf(w, "\n%s\n", markdown(cmd.Long))
	}
	if groups := cli.FlagGroups(cmd.LocalFlags()); len(flags) > 0 && len(groups) > 1 {
		w.writeGroups(groups)
		return
	}
	if len(own)+len(earlier) > 0 {
		fmt.Fprintf(w, "\n%s", flagList(own))
	}
	for _, first := range earlier {
		fmt.Fprintf(w, "- %s: as for `%s`\n", strings.Join(shared[first], ", "), strings.TrimPrefix(first.CommandPath(), "fanfold "))
	}
}

// writeGroups lists each group in full, even the flags that the page describes elsewhere too.
func (w *referenceWriter) writeGroups(groups []cli.FlagGroup) {
	for _, group := range groups {
		fmt.Fprintf(w, "\n%s:\n\n%s", group.Title, flagList(visibleFlags(group.Flags)))
	}
}

func visibleFlags(flags *pflag.FlagSet) (all []flagHelp) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		syntax := strings.TrimSpace("--" + f.Name + " " + kind)
		if f.Shorthand != "" {
			syntax = "-" + f.Shorthand + ", " + syntax
		}
		// A description that states its default wins: some defaults depend on the machine.
		zero := slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue)
		if !zero && !strings.Contains(usage, "(default") {
			usage += " (default " + f.DefValue + ")"
		}
		all = append(all, flagHelp{f.Name, syntax, usage})
	})
	return all
}

func flagList(flags []flagHelp) string {
	var b strings.Builder
	for _, f := range flags {
		fmt.Fprintf(&b, "- `%s`: %s\n", f.syntax, markdown(f.usage))
	}
	return b.String()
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
