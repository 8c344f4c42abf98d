package glob

import (
	"errors"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tree creates files in a new working directory, and returns a bucket with the same ones.
func tree(t *testing.T, names ...string) Bucket[string] {
	t.Chdir(t.TempDir())
	for _, name := range names {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(names)
	return Bucket[string]{
		Stat: func(key string) (string, int64) { return key, 1 },
		List: func(prefix string) iter.Seq2[string, error] {
			return func(yield func(string, error) bool) {
				for _, name := range names {
					if strings.HasPrefix(name, prefix) && !yield(name, nil) {
						return
					}
				}
			}
		},
	}
}

func onDisk(t *testing.T, pattern string) string {
	found, err := Disk(t.Context(), pattern)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return strings.Join(slices.DeleteFunc(found, func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.IsDir()
	}), " ")
}

func check(t *testing.T, bucket Bucket[string], pattern, want string) {
	t.Helper()
	keys, err := bucket.Find(pattern)
	if disk := onDisk(t, pattern); disk != want || strings.Join(keys, " ") != want || err != nil {
		t.Errorf("%s: want %q, got %q on disk and %q in the bucket (%v)", pattern, want, disk, keys, err)
	}
}

func TestPatterns_SelectWhatBashSelects(t *testing.T) {
	if exec.Command("bash", "-O", "globstar", "-c", "").Run() != nil {
		t.Skip("this test needs bash 4 or later")
	}
	bucket := tree(t, "a", "b", "ab", "a1", "a2", "b3", "B", "é", "a-", "a]", "!a", "^", ".a", "a.b", "01", "02", "x[",
		"d/a", "d/b1", "d/.a", "d/e/a", "d/e/f/ab", "d/.h/a", "d1/a", "d1/1", ".d/a")
	items := strings.Fields(`* * * * ? ? a a b d 1 é / / / **/ [ab] [!a] [^a] [a-c] []a] [!]] [a-] [[:digit:]] [[:upper:]1] [![:alpha:]]
		{a,b} {a,d/{a,e}} {1..3} {01..2} {a..d} {,1} {a} \a \] \[ [\]] .a .h - x`)
	random := rand.New(rand.NewPCG(1, 2))
	var patterns []string
	script := "shopt -s globstar nullglob globasciiranges\n"
	for len(patterns) < 5000 {
		pattern := ""
		for range 1 + random.IntN(4) {
			pattern += items[random.IntN(len(items))]
		}
		// A shell does not look into directories that are named, and a bucket has no root or "//".
		if info, err := os.Stat(pattern); (err == nil && info.IsDir()) || strings.HasSuffix(pattern, "/") {
			continue
		}
		if all, _ := expand(pattern); slices.ContainsFunc(all, func(p string) bool {
			return strings.HasPrefix(p, "/") || strings.HasSuffix(p, "/") || strings.Contains(p, "//")
		}) {
			continue
		}
		patterns = append(patterns, pattern)
		script += "for f in " + pattern + `; do [ -f "$f" ] && printf '%s ' "$f"; done; echo` + "\n"
	}
	bash := exec.Command("bash")
	bash.Stdin, bash.Env = strings.NewReader(script), []string{"LC_ALL=C.UTF-8"}
	out, err := bash.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines, matched := strings.Split(string(out), "\n"), 0
	for i, pattern := range patterns {
		want := slices.Compact(slices.Sorted(strings.FieldsSeq(lines[i])))
		matched += min(1, len(want))
		check(t, bucket, pattern, strings.Join(want, " "))
	}
	if matched < len(patterns)/10 {
		t.Errorf("only %d patterns match anything", matched)
	}
}

func TestPatterns_LiteralNamesAndMarkers(t *testing.T) {
	bucket := tree(t, "run[1]/a", "run1/a", "run1/b", "x[1]", "x1", "a*b", "aab", "{p,q}/a", "p/a",
		"out/part-0", "out/__init__.py", "out/_SUCCESS", "out/_temporary/0/part-1", "out/_committed_1", "out/.part-0.crc",
		"out/.staging/a", "out/y=1_$folder$", "out/y=1/part-2", "out/part-3._COPYING_", "out2/a")
	for pattern, want := range map[string]string{
		"run[1]": "run[1]/a", "run[1]/*": "run[1]/a", "run[1]/b": "", "run[12]/b": "run1/b",
		"x[1]": "x[1]", "a*b": "a*b", "{p,q}/a": "{p,q}/a", "run*/": "run1/a run1/b run[1]/a",
		"out": "out/__init__.py out/part-0 out/y=1/part-2", "out/**/part*": "out/part-0 out/y=1/part-2",
		"*/_SUCCESS": "out/_SUCCESS", "out/_temporary": "out/_temporary/0/part-1", "none/*": "",
	} {
		check(t, bucket, pattern, want)
	}
	if _, err := bucket.Find("{1..200}{1..200}"); !errors.Is(err, ErrTooMany) {
		t.Error(err)
	}
}

func TestPatterns_BracesThatSelectNothingAreText(t *testing.T) {
	bucket := tree(t, "in/set{1,2}-a.txt", "in/{1..3}/b", "in/{p,q}.csv", "in/p.csv")
	for pattern, want := range map[string]string{
		"in/set{1,2}-*.txt": "in/set{1,2}-a.txt", "**/{1..3}/*": "in/{1..3}/b", "*/{x,y}": "",
		"in/{p,q}.csv": "in/{p,q}.csv", "*/{p,q}.csv": "in/p.csv", `*/\{p,q}.csv`: "in/{p,q}.csv",
	} {
		check(t, bucket, pattern, want)
	}
}

func TestDisk_FollowsLinksOnce(t *testing.T) {
	tree(t, "in/day/a", "real/a", "other")
	for link, target := range map[string]string{"in/far": "../real", "in/current": "day", "in/day/up": "../..", "in/gone": "none", "in/loop": "loop"} {
		if err := os.Symlink(target, link); err != nil {
			t.Skip(err)
		}
	}
	for pattern, want := range map[string]string{
		"in/*/a": "in/current/a in/day/a in/far/a", "in": "in/day/a in/far/a", "in/**/a": "in/day/a in/far/a", "in/far": "in/far/a",
	} {
		if got := onDisk(t, pattern); got != want {
			t.Errorf("%s: got %q, want %q", pattern, got, want)
		}
	}
}

func TestMatchName_TellsBytesApartThatAreNotUTF8(t *testing.T) {
	for pattern, want := range map[string]bool{"a\xff*": true, "a?b": true, "a\xfe*": false, "a\uFFFD*": false} {
		if got := matchName(pattern, "a\xffb"); got != want {
			t.Errorf("%q: got %t, want %t", pattern, got, want)
		}
	}
}
