//go:build full

package checks_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// topLevel lists what the repository's root may contain besides dot-files.
var topLevel = strings.Fields(`
	cluster cmd dag docs engine fsm jepsen-lite sdk
	LICENSE README.md buf.gen.yaml buf.yaml go.mod go.sum staticcheck.conf`)

// Every `go get` downloads every tracked file, and module proxies keep each version forever.
const (
	maxFileBytes  = 300 << 10
	maxAssetBytes = 1 << 20
)

// assets are the patterns of the files that may be binary, or as large as maxAssetBytes.
var assets = []string{
	"cluster/tzdata/zoneinfo.zip",
	"docs/chaos-report.png",
	"docs/dashboard.png",
	"fsm/internal/kernel/testdata/logs/version*.zip",
	"jepsen-lite/internal/olddata/testdata/*.tar.gz",
	"sdk/data/internal/textformat/testdata/0.python.?sv",
	"sdk/data/internal/textformat/testdata/lines.*",
	"sdk/data/parquet/testdata/*.parquet",
	"sdk/data/parquet/testdata/types/*.parquet",
	"sdk/data/testdata/release-*/cache/reuse/*/*",
	"sdk/data/testdata/release-*/running/jobs/*/*/tmp/*",
	"sdk/data/testdata/release-*/store/jobs/*/*/*",
}

// strayFiles describes each of the named files that does not belong in the repository.
func strayFiles(root fs.FS, names []string) (problems []string) {
	for _, name := range names {
		data, err := fs.ReadFile(root, name)
		if err != nil {
			continue // deleted, but not yet staged
		}
		top, _, _ := strings.Cut(name, "/")
		isAsset := slices.ContainsFunc(assets, func(pattern string) bool {
			match, _ := path.Match(pattern, name)
			return match
		})
		switch {
		case !strings.HasPrefix(top, ".") && !slices.Contains(topLevel, top):
			problems = append(problems, fmt.Sprintf("%s does not belong at the top level", top))
		case len(data) > maxAssetBytes || (len(data) > maxFileBytes && !isAsset):
			problems = append(problems, fmt.Sprintf("%s is too large: %d bytes", name, len(data)))
		case bytes.IndexByte(data, 0) >= 0 && !isAsset:
			problems = append(problems, fmt.Sprintf("%s is binary, and not a listed asset", name))
		}
	}
	return slices.Compact(problems)
}

func TestRepository_TracksNoStrayFiles(t *testing.T) {
	out, err := exec.Command("git", "-C", repository, "ls-files", "-z").Output()
	if err != nil || len(out) == 0 {
		t.Skip("needs git and a checkout")
	}
	for _, problem := range strayFiles(os.DirFS(repository), strings.Split(string(out), "\x00")) {
		t.Error(problem)
	}
}

func TestRepository_StrayFilesAreFound(t *testing.T) {
	text := func(size int) *fstest.MapFile { return &fstest.MapFile{Data: bytes.Repeat([]byte("a"), size)} }
	binary := &fstest.MapFile{Data: []byte("a\x00")}
	for name, test := range map[string]struct {
		file *fstest.MapFile
		want []string
	}{
		".editorconfig":               {text(1), nil},
		"sdk/limit.go":                {text(maxFileBytes), nil},
		"docs/dashboard.png":          {binary, nil},
		"nginx.deb":                   {binary, []string{"nginx.deb does not belong at the top level"}},
		"tools/main.go":               {text(1), []string{"tools does not belong at the top level"}},
		".ci/tool":                    {binary, []string{".ci/tool is binary, and not a listed asset"}},
		"sdk/large.go":                {text(maxFileBytes + 1), []string{"sdk/large.go is too large: 307201 bytes"}},
		"cluster/tzdata/zoneinfo.zip": {text(maxAssetBytes + 1), []string{"cluster/tzdata/zoneinfo.zip is too large: 1048577 bytes"}},
	} {
		got := strayFiles(fstest.MapFS{name: test.file}, []string{name})
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
