//go:build full

package shellanalysis

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// outcome is what a shell did with a line. failed is the program of the first stage that it reported.
type outcome struct {
	stdout, failed string
	code           int
}

// withShells calls test for sh and for bash, which is sh on many systems.
func withShells(t *testing.T, input string, test func(t *testing.T, run func(line string) outcome)) {
	if exec.Command("bash", "-O", "inherit_errexit", "-c", "").Run() != nil {
		t.Skip("needs bash 4.4 or later")
	}
	for _, shell := range []string{"sh", "bash"} {
		t.Run(shell, func(t *testing.T) {
			inScratch(t, map[string]string{"in.txt": input, "lib.sh": "parse() { head -1; false; echo end; }\n", "steps.sh": "head -1; false; echo end\n"})
			test(t, func(line string) outcome {
				var stdout strings.Builder
				cmd := exec.Command(shell, "-c", line)
				cmd.Args[0], cmd.Stdin, cmd.Stdout = "sh", strings.NewReader(input), &stdout
				finish, err := WatchStages(cmd)
				if err != nil {
					t.Fatal(err)
				}
				if err := cmd.Run(); cmd.ProcessState == nil {
					t.Fatal(err)
				}
				o := outcome{stdout: stdout.String(), code: cmd.ProcessState.ExitCode()}
				if stage := finish(); stage != nil {
					o.failed = stage.Program
				}
				return o
			})
		})
	}
}

func TestInstrument_KeepsTheOutputAndExitCodeOfTheShell(t *testing.T) {
	lines, err := os.ReadFile("testdata/unchanged.txt")
	if err != nil {
		t.Fatal(err)
	}
	withShells(t, "b 1\né 2\na 3\n", func(t *testing.T, run func(string) outcome) {
		for line := range strings.SplitSeq(string(lines), "\n--\n") {
			if got, want := run(Instrument(line)), run(line); got.stdout != want.stdout || got.code != want.code {
				t.Errorf("%s\n\tgot %#v, want %#v", line, got, want)
			}
		}
	})
}

// The instrumented line must print what the shell prints for the original.
func TestInstrument_ChangesOnlyTheExitCodeOfAGrepWithoutMatches(t *testing.T) {
	t.Setenv("WORD", "it's")
	cases := []struct {
		line   string
		code   int
		failed string
	}{
		{"grep a", 0, ""},
		{"LC_ALL=C grep x 2>&1 # comment", 0, ""},
		{"2>/dev/null grep x missing;", 2, ""},
		{"true && grep x", 0, ""},
		{"test -f words && grep -f words", 1, ""},
		{"grep -q x && cat", 1, ""},
		{"grep x; echo $?", 0, ""},
		{"! grep a", 1, ""},
		{"if grep -q x; then echo yes; else (grep y); fi", 0, ""},
		{"{ echo warning >&2; cat; } | grep x", 0, ""},
		{`bash -o pipefail -c "cat | grep x"`, 0, ""},
		{`bash -o pipefail -c "grep -v \"$WORD\" | grep x | cut -f1"`, 0, ""},
		{`bash -o pipefail -c 'cat | grep -F "it'"'"'s" | awk "{ print \$1 }"'`, 0, ""},
		{`bash -o pipefail -c "false | grep x"`, 1, "false"},
		{"sh -c 'exit 3' | cut -f1", 0, "sh"},
		{"cat | false | cat && true", 0, "false"},
		{"{ false | cat; } 2>&1", 0, "false"},
		{`bash -o pipefail -c "${PROGRAM:-cat} | grep x"`, 0, ""},
		{"yes | head -1", 0, ""},
		{"(false) | cat", 0, "a command"},
		{"(cat; exit 3) 2>&1 | cat", 0, "a command"},
		{"{ (false) | cat; } | cat", 0, "a command"},
		{"for i in 1 2; do false; done | cat", 0, "a command"},
		{"for i in 1 2; do [ $i = 1 ] && echo $i; done | cat", 0, ""},
		{"while read -r w; do false | cat; done", 0, "false"},
		{"case a in a) false | cat;; esac", 0, "false"},
		{"f() { false | cat; }; f", 0, "false"},
		{"false | cat & wait", 0, "false"},
		{`n=$(false | wc -l); echo "$(echo a | cat)" $n`, 0, "false"},
		{"cat missing\xff | cat", 0, "cat"},
		{"(yes) | head -1", 0, ""},
		{"bash -c 'time false | cat'", 0, "false"},
		{"(grep x) | cat; true", 0, ""},
		{"(false || true) | cat", 0, ""},
		{"false | cat || exit 1", 0, "false"},
		{"false | cat && echo ok || { echo failed; exit 1; }", 0, "false"},
		{"cat | false || true", 0, ""},
		{"yes | head -1 || exit 1", 0, ""},
		{"grep x | grep y || echo none", 0, ""},
		{"(false | cat) 9>lock; cat lock", 0, "false"},
		{"exec 9>lock; false | cat; cat lock", 0, "false"},
		{`env -i PATH="$PATH" sh -c "cd /; sh -c 'false | cat'"`, 0, "false"},
		{"bash -c 'cut -f1 <(cat in.txt; false)'", 0, "false"},
		{"bash -c 'while read -r w; do echo $w; done < <(false | cat)'", 0, "false"},
		{"bash -c 'cat <(grep x in.txt) <(false || true) <(cat in.txt); head -1 <(yes)'", 0, ""},
		{"if false | cat; then echo yes; fi", 0, ""},
		{"while false | grep x; do :; done", 0, ""},
		{"! false | grep x", 0, ""},
		{"cat <<E | grep x\nx\nE", 0, ""},
		{"cat > words <<E\nx\nE\ngrep -f words", 0, ""},
		{"grep x <<-E\n\ta\n\tE", 0, ""},
		{"sh -c 'cat <<E | grep x\na\nE'", 0, ""},
		{`"$(dirname "$(command -v grep)")/grep" x`, 0, ""},
		{`\grep x`, 0, ""},
		{"bash -c 'grep x < missing'", 1, ""},
		{"cat < missing | cat", 0, "cat"},
		{"grep x missing | cat", 0, "grep"},
		{"grep x | cat; true", 0, ""},
		{"env A=b nice -n 1 bash -eo pipefail -c 'grep x | cat'", 0, ""},
		{`own() { "$@"; }; own sh -c 'cat | grep x'`, 0, ""},
		{"set -e; . ./lib.sh; parse | cat", 0, "parse"},
		{"bash -eo pipefail -c '. ./lib.sh; parse | grep x'", 1, "parse"},
		{`sh -ec ". ./lib.sh; parse \"$WORD\" | cat"`, 0, "parse"},
		{"f() { trap : EXIT; exec false; }; f | cat", 0, "f"},
		{"grep x > t && grep a t", 0, ""},
		{"set -e; cat | grep x > t && echo found && cat t | grep a", 0, ""},
		{"grep a > t && false && grep a t", 1, ""},
		{"grep x missing > t && grep a t", 2, ""},
		{"grep x > t && grep a t; echo $?", 0, ""},
		{"grep x > t && grep a t || echo $?", 0, ""},
		{"bash -o pipefail -c 'false | grep x > t && grep a t'", 1, "false"},
	}
	withShells(t, "a\nit's\n", func(t *testing.T, run func(string) outcome) {
		for _, c := range cases {
			if got, want := run(Instrument(c.line)), (outcome{run(c.line).stdout, c.failed, c.code}); got != want {
				t.Errorf("%s\n\tgot %#v, want %#v", c.line, got, want)
			}
		}
	})
}

func TestInstrumentStages_KeepsEveryExitCode(t *testing.T) {
	lines, err := os.ReadFile("testdata/unchanged.txt")
	if err != nil {
		t.Fatal(err)
	}
	withShells(t, "b 1\né 2\na 3\n", func(t *testing.T, run func(string) outcome) {
		for line := range strings.SplitSeq(string(lines)+"\n--\ncat | grep x\n--\ngrep x | cat", "\n--\n") {
			got, want := run(InstrumentStages([]string{"sh", "-c", line})[2]), run(line)
			if got.stdout != want.stdout || got.code != want.code {
				t.Errorf("%s\n\tgot %#v, want %#v", line, got, want)
			}
		}
	})
}
