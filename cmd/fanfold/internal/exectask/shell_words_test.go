package exectask

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSimpleCommands_FindsProgramsAndTheFilesThatTheyRead(t *testing.T) {
	for line, want := range map[string]string{
		"./a|b.py":                                 `[["./a|b.py"]]`,
		`awk -f 'my tag.awk' <in\ put >> log`:      `[["awk" "-f" "my tag.awk" "in put"]]`,
		`cut -f1|LC_ALL=C /bin/grep -E "a|b" 2>&1`: `[["cut" "-f1"] ["LC_ALL=C" "/bin/grep" "-E" "a|b" "2"]]`,
		"grep a >out; ./b && c 'grep'":             `[["grep" "a"] ["./b"] ["c" "grep"]]`,
		`sed 'unclosed`:                            `[]`,
	} {
		if got := fmt.Sprintf("%q", SimpleCommands(line)); got != want {
			t.Errorf("%s: got %s", line, got)
		}
	}
}

func TestNamedFiles_FindsAScriptHoweverItIsSpelled(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	if err := os.Mkdir("lib", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("lib/a.py", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	names := func(args ...string) bool {
		return slices.ContainsFunc(NamedFiles(args...), func(path string) bool { return filepath.Base(path) == "a.py" })
	}
	for _, args := range [][]string{
		{"python", "lib/a.py"}, {"python lib/a.py|cat"}, {`python "lib/a.py"`}, {"python ~/lib/a.py"}, {`python "$HOME/lib/a.py"`},
		{"awk -flib/a.py"}, {"sed", "--file=lib/a.py"}, {"cd lib && python a.py"}, {"cd ~; cd lib; python a.py"},
		{`bash -o pipefail -c 'python "lib/a.py" | cat'`}, {"sh", "-c", "python ~/lib/a.py;"},
	} {
		if !names(args...) {
			t.Errorf("%q: the script was not found", args)
		}
	}
	if names("cat >> lib/a.py") || names("python a.py") {
		t.Error("found a file that the command does not read")
	}
}
