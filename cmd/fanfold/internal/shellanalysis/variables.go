package shellanalysis

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// Export takes the values of --env, NAME=VALUE or NAME. It sets them in this process, so that the
// commands and their analysis see them, and returns them all as NAME=VALUE.
func Export(flags []string) (env []string, err error) {
	for _, flag := range flags {
		name, value, ok := strings.Cut(flag, "=")
		if !variableName.MatchString(name) {
			return nil, fmt.Errorf("invalid --env %.100q: expected NAME or NAME=VALUE", flag)
		}
		if !ok {
			if value, ok = os.LookupEnv(name); !ok {
				return nil, fmt.Errorf("--env %s: the variable is not set", name)
			}
		}
		if err := os.Setenv(name, value); err != nil {
			return nil, fmt.Errorf("--env %s: %w", name, err)
		}
		env = append(env, name+"="+value)
	}
	return env, nil
}

// SetVariables returns the required variables that have a value in this process.
func (n Names) SetVariables() []string {
	return slices.DeleteFunc(slices.Clone(n.Required), func(name string) bool { return os.Getenv(name) == "" })
}

// onWorker precedes the worker's name in a warning.
const onWorker = " on worker "

// CheckVariables looks for variables that had a value where a command was submitted, and are unset
// on this worker. env has those that were sent along. They are warnings if lenient is set, because
// the command may not need them, and otherwise an error.
func CheckVariables(worker string, names, env []string, lenient bool) (warnings []string, _ error) {
	for _, name := range names {
		if _, set := os.LookupEnv(name); set || slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, name+"=") }) {
			continue
		}
		text := fmt.Sprintf("the command uses $%s, which is not set%s: add --env %[1]s to pass its value", name, onWorker+worker)
		if !lenient {
			return nil, errors.New(text)
		}
		warnings = append(warnings, "warning: "+text+", and --fresh to discard the results without it")
	}
	return warnings, nil
}

// WarningKey returns the part of a warning that is the same on all workers.
func WarningKey(warning string) string {
	key, _, _ := strings.Cut(warning, onWorker)
	return key
}
