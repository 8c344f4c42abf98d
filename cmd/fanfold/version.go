package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

func versionCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: cli.Examples("fanfold version"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return a.Printer().Value(map[string]string{"version": versionText()},
				func(rows *output.Rows) { rows.Add(versionText()) })
		},
	}
}

// versionText returns the output of `fanfold version`.
func versionText() string {
	return fmt.Sprintf("fanfold %s %s %s/%s", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// release is the release that this source belongs to. docs/formats.md lists the earlier ones.
const release = "v0.9.0"

// pseudoVersion matches the end of the module version that Go derives for an untagged commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{7})[0-9a-f]{5}(\+dirty)?$`)

// buildVersion returns the release number of this binary.
func buildVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return releaseOf(info.Main.Version)
	}
	return release
}

// releaseOf turns a build's module version into a release number. A tag is used as it is. Other
// builds report release, with their commit as build metadata if it is known.
func releaseOf(module string) string {
	if m := pseudoVersion.FindStringSubmatch(module); m != nil {
		return release + "+" + m[1] + strings.Replace(m[2], "+", ".", 1)
	}
	if strings.HasPrefix(module, "v") {
		return module
	}
	return release
}
