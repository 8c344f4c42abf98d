package shellanalysis

import (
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

// CheckVariables fails if a variable that had a value where a command was submitted is unset on
// this worker. env has those that were sent along.
func CheckVariables(worker string, names, env []string) error {
	for _, name := range names {
		_, set := os.LookupEnv(name)
		sent := slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
		if !set && !sent {
			const text = "the command uses $%s, which is not set on worker %s: add --env %[1]s to pass its value"
			return fmt.Errorf(text, name, worker)
		}
	}
	return nil
}
