package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Keys of a flag's annotations. The group is stored with the flag, so that a command that borrows
// flags, as `config print` does, shows them under the same headings.
const (
	flagGroupKey    = "help-group"
	flagPositionKey = "help-position"
)

// GroupFlags lists the named flags of cmd under a heading of --help and of the command reference.
// Groups and flags appear in the order given. It panics if a flag is unknown or has a group.
func GroupFlags(cmd *cobra.Command, title string, names ...string) {
	flags := cmd.Flags()
	first := len(groupedFlags(flags))
	for i, name := range names {
		if f := flags.Lookup(name); f == nil || f.Annotations[flagGroupKey] != nil {
			panic(fmt.Sprintf("%s: --%s is unknown, or in two groups", cmd.Name(), name))
		}
		_ = flags.SetAnnotation(name, flagGroupKey, []string{title})
		_ = flags.SetAnnotation(name, flagPositionKey, []string{strconv.Itoa(first + i)})
	}
}

// groupedFlags returns the flags that have a group, by position.
func groupedFlags(flags *pflag.FlagSet) map[int]*pflag.Flag {
	grouped := map[int]*pflag.Flag{}
	flags.VisitAll(func(f *pflag.Flag) {
		if text := f.Annotations[flagPositionKey]; text != nil {
			position, _ := strconv.Atoi(text[0])
			grouped[position] = f
		}
	})
	return grouped
}

// FlagGroup is a heading and the flags below it.
type FlagGroup struct {
	Title string
	Flags *pflag.FlagSet
}

// FlagGroups divides flags into their groups. Visible flags without a group come last, in
// alphabetical order and with an empty title.
func FlagGroups(flags *pflag.FlagSet) []FlagGroup {
	var groups []FlagGroup
	add := func(title string, f *pflag.Flag) {
		if len(groups) == 0 || groups[len(groups)-1].Title != title {
			set := pflag.NewFlagSet(title, pflag.ContinueOnError)
			set.SortFlags = false
			groups = append(groups, FlagGroup{Title: title, Flags: set})
		}
		groups[len(groups)-1].Flags.AddFlag(f)
	}
	grouped := groupedFlags(flags)
	for _, position := range slices.Sorted(maps.Keys(grouped)) {
		f := grouped[position]
		add(f.Annotations[flagGroupKey][0], f)
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Annotations[flagGroupKey] == nil {
			add("", f)
		}
	})
	return groups
}
