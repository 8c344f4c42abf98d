package child

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

// This file reports how the running binary was built. A go command that
// gets the same flags finds the binary's dependencies in the build cache, instead of compiling them
// again.

// BuildTags returns the running binary's build tags, separated by commas. The chaos tag changes
// what a binary does, so it is included only if chaos is set.
func BuildTags(chaos bool) string {
	tags := slices.DeleteFunc(strings.Split(buildSetting("-tags"), ","), func(tag string) bool { return tag == "" || tag == "chaos" })
	if chaos {
		tags = append(tags, "chaos")
	}
	return strings.Join(tags, ",")
}

// BuildFlags returns the flags of `go build` or `go list` for the given tags, with -trimpath if the
// running binary was built with it.
func BuildFlags(tags string) []string {
	flags := []string{"-tags=" + tags}
	if buildSetting("-trimpath") == "true" {
		flags = append(flags, "-trimpath")
	}
	return flags
}

// BuildEnv returns the environment of this process, with GOFLAGS set to the running binary's build
// flags and the extra ones.
func BuildEnv(extra ...string) []string {
	flags := slices.Concat([]string{"-buildvcs=false"}, BuildFlags(BuildTags(false)), extra)
	if buildSetting("-race") == "true" {
		flags = append(flags, "-race")
	}
	return append(os.Environ(), "GOFLAGS="+strings.Join(flags, " "))
}

func buildSetting(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return ""
}
