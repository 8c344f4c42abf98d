// Package buildflags (test tooling) reports how the running binary was built. A go command that
// gets the same flags finds the binary's dependencies in the build cache, instead of compiling them
// again.
package buildflags

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

// Tags returns the running binary's build tags, separated by commas. The chaos tag changes what a
// binary does, so it is included only if chaos is set.
func Tags(chaos bool) string {
	tags := slices.DeleteFunc(strings.Split(setting("-tags"), ","), func(tag string) bool { return tag == "" || tag == "chaos" })
	if chaos {
		tags = append(tags, "chaos")
	}
	return strings.Join(tags, ",")
}

// For returns the flags of `go build` or `go list` for the given tags, with -trimpath if the
// running binary was built with it.
func For(tags string) []string {
	flags := []string{"-tags=" + tags}
	if setting("-trimpath") == "true" {
		flags = append(flags, "-trimpath")
	}
	return flags
}

// Env returns the environment of this process, with GOFLAGS set to the running binary's build flags
// and the extra ones.
func Env(extra ...string) []string {
	flags := slices.Concat([]string{"-buildvcs=false"}, For(Tags(false)), extra)
	if setting("-race") == "true" {
		flags = append(flags, "-race")
	}
	return append(os.Environ(), "GOFLAGS="+strings.Join(flags, " "))
}

func setting(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return ""
}
