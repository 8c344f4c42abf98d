//go:build full

package main

import (
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"
)

// TestMap_GivesTheOutputOfGNUParallel types the first usages of the installed GNU parallel's
// tutorial, and some of our own, with `fanfold map` in place of `parallel`. Each must give the same
// output or be rejected.
func TestMap_GivesTheOutputOfGNUParallel(t *testing.T) {
	t.Parallel()
	parallel, err := exec.LookPath("parallel")
	if err != nil {
		t.Skip("GNU parallel is not installed")
	}
	tutorial, err := os.ReadFile(filepath.Join(filepath.Dir(parallel), "../share/doc/parallel/parallel_tutorial.html"))
	if err != nil {
		t.Skip("GNU parallel's tutorial is not installed: ", err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"abc-file": "A\nB\nC\n", "def-file": "D\nE\nF\n", "abc0-file": "A\x00B\x00C\x00", "abc_-file": "A_B_C_",
		"table": "a, b ,c\n1,2,3\n", "gaps": "x\n\ny\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// Both keep the order of the inputs, so that the outputs can be compared byte for byte.
	run := func(command, usage string) (string, error) {
		home := t.TempDir()
		cmd := exec.Command("bash", "-c", "parallel() { command "+command+` -k "$@"; }`+"\n"+usage)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+home, "XDG_CACHE_HOME="+home, "XDG_CONFIG_HOME="+home,
			"FANFOLD_ADDR=", "FANFOLD_CONTEXT=")
		out, err := cmd.Output()
		return string(out), err
	}
	same := func(usage string) bool {
		got, err := run("fanfold map", usage)
		if err != nil {
			t.Logf("rejected: %s", usage)
			return false
		}
		want, err := run("parallel --will-cite", usage)
		if err != nil || got != want {
			t.Errorf("%s\n got %q\nwant %q (%v)", usage, got, want, err)
		}
		return got == want
	}
	_, text, _ := strings.Cut(string(tutorial), `<h1 id="Input-sources">`)
	var usages []string
	for _, block := range regexp.MustCompile(`(?s)<pre><code>(.*?)</code></pre>`).FindAllStringSubmatch(text, -1) {
		if regexp.MustCompile(`(?m)(^|\|) *parallel `).MatchString(block[1]) {
			usages = append(usages, html.UnescapeString(block[1]))
		}
	}
	if len(usages) < 25 {
		t.Fatalf("found only %d usages in the tutorial", len(usages))
	}
	var all errgroup.Group
	all.SetLimit(6) // each run mostly waits for its embedded node to start
	var matches atomic.Int32
	for _, usage := range usages[:25] {
		all.Go(func() error {
			if same(usage) {
				matches.Add(1)
			}
			return nil
		})
	}
	for _, usage := range []string{
		`parallel --tag 'echo {2/.}; echo {1//} {-1.} {#}' ::: a/b 'c d/e' ::: f/g.h`,
		`parallel --colsep , echo '[{2}]' {3} {} :::: table`,
		`parallel -j 50% --timeout 60 --halt now,fail=1 echo {#} {} :::: gaps ::: z z`,
		`parallel echo {//} ::: https://host/a/b ./a/b link/../a//b a/b/ a/ /a / ''`,
		`parallel echo [{/}] [{/.}] ::: ''`,
		`parallel -j 1 echo {%} {} ::: a b`,
		`parallel --dry-run 'wc -l < {} > {.}.count' ::: a.txt "it's here.txt" ''`,
		`parallel --dry-run gzip -9 ::: a 'b c'`,
	} {
		all.Go(func() error {
			if !same(usage) {
				t.Errorf("not supported: %s", usage)
			}
			return nil
		})
	}
	_ = all.Wait()
	t.Logf("%d of 25 usages give the same output", matches.Load())
	// Two more pair sources of unequal lengths, which GNU parallel repeats or cuts.
	if matches.Load() < 18 {
		t.Error("expected at least 18")
	}
}
