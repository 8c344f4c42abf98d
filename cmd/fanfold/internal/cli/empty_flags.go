package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An unset shell variable turns --tls "$DIR" into an empty flag, which mostly acts like no flag and
// so can remove a protection. Scripts may rely on that, so the commands only warn.

// emptyEffects names the protection that an empty flag removes, by command and flag.
var emptyEffects = map[string]string{
	"backup --files":           "the backup has no job files",
	"backup --key-file":        "the backup is not encrypted",
	"backup verify --until":    emptyUntil,
	"dev --browser-hosts":      "browsers may use any host name",
	"restore --until":          emptyUntil,
	"server --browser-hosts":   "browsers may use any host name",
	"server --config":          "no configuration file is read",
	"server --oidc-issuer":     "single sign-on is off",
	"server --people-proxy":    "sign-in through a proxy is off",
	"server --tls":             "traffic is not encrypted",
	"token create --namespace": "the token is valid in all namespaces",
	"token create --queue":     "the token is valid for all queues",
}

const emptyUntil = "a backup file is read without the changes after it, and a directory with all of them"

// warnOfEmptyFlags warns about each flag of cmd that is given but empty, unless that has a meaning.
func (a *App) warnOfEmptyFlags(cmd *cobra.Command) {
	command := commandName(cmd)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if isEmpty(f.Value) && !emptyHasMeaning(cmd, f) {
			a.WarnEmpty("--"+f.Name, command, f.Name)
		}
	})
}

// WarnEmpty warns that a flag of a command, such as "token create", is given but empty. source is
// what the user wrote: the flag, or a variable that stands for it.
func (a *App) WarnEmpty(source, command, flag string) {
	effect := emptyEffects[command+" --"+flag]
	if effect != "" {
		effect = ", so " + effect
	}
	a.Note("warning: %s is empty%s (is a shell variable unset?)", source, effect)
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
