// Package gobuild runs the go command with the build settings of the running binary. A test that
// builds or lists packages under other settings would compile all of their dependencies again.
package gobuild

import (
	"os"
	"runtime/debug"
	"strings"
)

// Tags returns the build tags of the running binary and the extra ones, as the value of -tags.
func Tags(extra ...string) string {
	all := append(strings.Split(setting("-tags"), ","), extra...)
	return strings.Join(strings.Fields(strings.Join(all, " ")), ",")
}

// Env returns the environment of this process, with GOFLAGS set to the given flags and to the
// running binary's -tags, -trimpath and -race.
func Env(flags ...string) []string {
	all := append([]string{"-buildvcs=false"}, flags...)
	for _, key := range []string{"-tags", "-trimpath", "-race"} {
		if value := setting(key); value != "" {
			all = append(all, key+"="+value)
		}
	}
	return append(os.Environ(), "GOFLAGS="+strings.Join(all, " "))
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
