package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// rejectEmptyFlags fails if a flag of cmd is given but empty, unless that has a meaning. An unset
// shell variable turns --tls "$DIR" into such a flag, and to ignore it would remove a protection.
func rejectEmptyFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if err == nil && f.Changed && isEmpty(f.Value) && !emptyHasMeaning(cmd, f) {
			err = EmptyError("--" + f.Name)
		}
	})
	return err
}

// EmptyError rejects an empty flag, or an empty variable that stands for one.
func EmptyError(name string) error {
	return exit.Usagef("%s is empty (is a shell variable unset?); for no value, leave it out", name)
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return !slices.ContainsFunc(list.GetSlice(), func(item string) bool { return item != "" })
	}
	return v.Type() == "string" && v.String() == "" // other types print their zero as ""
}

// emptyHasMeaning reports whether the help of a flag or of its command explains the empty value,
// which it writes as two single quotes. The token of a list's first page is also empty.
func emptyHasMeaning(cmd *cobra.Command, f *pflag.Flag) bool {
	return strings.Contains(f.Usage, "''") || strings.Contains(cmd.Long, "--"+f.Name+" ''") || f.Name == "after"
}
