//go:build full

package checks_test

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

var release = flag.Bool("release", false, "build a release, and install and run each piece")

// TestRelease_EachPieceInstallsAndRuns builds a release for this machine, and installs and runs it.
func TestRelease_EachPieceInstallsAndRuns(t *testing.T) {
	if (!*release && !testrun.Nightly()) || runtime.GOOS != "linux" {
		t.Skip("builds the program three times, for Linux: pass -release")
	}
	tools := []string{"dpkg", "dpkg-deb", "sha256sum", "git", "python3", "npm", "gem", "dotnet", "zip", "unzip"}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	dir := t.TempDir()
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "DEB_COMPRESSION=gzip", "PLATFORMS=linux/"+runtime.GOARCH)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	one := func(pattern string) string {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %v, %v", pattern, found, err)
		}
		return found[0]
	}
	script, err := filepath.Abs(filepath.Join(manual, "deploy/release.sh"))
	if err != nil {
		t.Fatal(err)
	}
	run(script, dir)
	run("sha256sum", "--check", "--strict", "SHA256SUMS")

	run("tar", "-xzf", one("*.tar.gz"))
	one("fanfold-*/docs/backup.md")
	version := run(one("fanfold-*/fanfold"), "version")
	number := strings.TrimPrefix(strings.Fields(version)[1], "v")
	one("fanfold_" + strings.ReplaceAll(number, "-", "~") + "_*.deb")
	if !strings.Contains(number, "-") { // Python spells a prerelease differently
		one("fanfold-" + number + "-py3-none-any.whl")
	}
	withoutCommit, _, _ := strings.Cut(number, "+") // .ci/install-sdks installs and runs these two
	one("fanfold-" + strings.ReplaceAll(withoutCommit, "-", ".") + ".gem")
	one("Fanfold." + withoutCommit + ".nupkg")

	run("npm", "install", "--offline", "--no-audit", "--no-fund", "--prefix", ".", one("fanfold-*.tgz"))
	if got := run("node", "-p", `require("fanfold").newId(); require("fanfold/package.json").version`); got != number+"\n" {
		t.Errorf("the npm package has the version %q, want %q", got, number)
	}

	if info := run("dpkg", "--info", one("*.deb")); !strings.Contains(info, "Package: fanfold\n") {
		t.Errorf("dpkg --info says\n%s", info)
	}
	for _, d := range []string{"info", "updates"} {
		if err := os.MkdirAll(filepath.Join(dir, "root/var/lib/dpkg", d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "root/var/lib/dpkg/status"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	run("dpkg", "--root="+filepath.Join(dir, "root"), "--force-not-root,architecture,script-chrootless",
		"-i", one("*.deb"))
	if got := run(one("root/usr/bin/fanfold"), "version"); got != version {
		t.Errorf("the package has %q, the archive %q", got, version)
	}
	for _, file := range []string{
		"etc/fanfold.env",
		"usr/lib/systemd/system/fanfold.service",
		"usr/lib/systemd/system/fanfold-backup.service",
		"usr/share/bash-completion/completions/fanfold",
		"usr/share/doc/fanfold/docs/backup.md",
	} {
		if stat, err := os.Stat(filepath.Join(dir, "root", file)); err != nil || stat.Size() == 0 {
			t.Errorf("%s: %v", file, err)
		}
	}
}
