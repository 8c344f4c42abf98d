package filemap

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

var awkwardValues = []string{
	"plain", "2", "a b", " a  b ", "it's", `say "hi"`, `back\slash\`, "two\nlines", "*", "~", "#x", "{}", "a=b", "\xff\u00e9",
	"$(touch made)", "`touch made`", "; touch made", "'; touch made; '", `"; touch made; "`, `\"; touch made; \"`,
	"a\ntouch made\nb", "'$(touch made)'", "x[$(touch made)]", "$HOME", "EOF\ntouch made",
}

// The shells themselves are the oracle: each script must print the value unchanged.
func TestFill_AShellReadsEveryValueAsText(t *testing.T) {
	scripts := []string{
		`printf %s {}`, `printf %s "{}"`, `printf %s '{}'`, `printf %s {}>out; cat out`,
		`: "it's" 'a "b' \' ; printf %s "{}"`,
		`printf %s "$(printf %s {})"`, `printf %s "$(printf %s "{}")"`, `printf %s "$(printf %s '{}')"`,
		"v=`printf %s {}`; printf %s \"$v\"", "v=`printf %s \"{}\"`; printf %s \"$v\"",
		`e=; printf %s $e{}`, `e=; printf %s "$e{}"`, `printf %s "${unset:-{}}"`,
		"# it's {}\nprintf %s {}", `(: $((1<<2)); printf %s "{}")`, `case a in a) printf %s "{}";; esac`,
		`sh -c "printf %s {}"`, `sh -ec 'printf %s "{}"'`, `sh -c "printf %s '{}'"`, `eval "printf %s {}"`,
		"cat >/dev/null <<E\nit's\nE\nprintf %s {}", `(printf %s {})`, `: ${#}; printf %s {}`, `sh -c '(printf %s {})'`,
		`sh -c 'printf %s "$0"' "{}"`, `sh -c "sh -c 'printf %s {}'"`,
	}
	t.Chdir(t.TempDir())
	for _, shell := range []string{"sh", "bash"} {
		if _, err := exec.LookPath(shell); err != nil {
			t.Skip(err)
		}
		for _, script := range scripts {
			// One shell runs all values, each in a subshell.
			var all, want strings.Builder
			for _, value := range awkwardValues {
				args, err := newTemplate([]string{shell, "-c", script}, 0).fill(binding{values: []string{value}})
				if err != nil || len(args) != 3 {
					t.Fatalf("%s with %q: %q, %v", script, value, args, err)
				}
				all.WriteString("( " + args[2] + "\n); echo\n")
				want.WriteString(value + "\n")
			}
			if got, err := exec.Command(shell, "-c", all.String()).CombinedOutput(); err != nil || string(got) != want.String() {
				t.Errorf("%s -c %s: %v\n got %q\nwant %q", shell, script, err, got, want.String())
			}
			if os.Remove("made") == nil {
				t.Errorf("%s -c %s ran a value as a command", shell, script)
			}
		}
	}
}

func TestFill_RejectsWhatItCannotQuote(t *testing.T) {
	for _, script := range []string{"cat <<EOF\n{}\nEOF", "echo $(( {} + 1 ))", `echo \{}`, `sh -c 'echo $(cat {})'`, "echo '{}"} {
		template := newTemplate([]string{script}, 0)
		if args, err := template.fill(binding{values: []string{"x[$(touch made)]"}}); err == nil {
			t.Errorf("%s became %q", script, args)
		}
		if args, err := template.fill(binding{values: []string{"41"}}); err != nil || args[2] != strings.Replace(script, "{}", "41", 1) {
			t.Errorf("%s with a plain value: %q, %v", script, args, err)
		}
	}
}

func TestFill_Placeholders(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("-n.txt", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command []string
		columns int
		values  []string
		want    []string
	}{
		{[]string{"grep", "-E", "[0-9]{3}", "{1}"}, 0, []string{"f"}, []string{"grep", "-E", "[0-9]{3}", "{1}", "f"}},
		{[]string{"grep", "-E", "[0-9]{3}", "{1}"}, 1, []string{"f"}, []string{"grep", "-E", "[0-9]{3}", "f"}},
		{[]string{"x", "{2/.}", "{-2//}", "{3}", "{#}:{%}"}, 3, []string{"a/b", "c/d.e"}, []string{"x", "d", "a", "", "7:2"}},
		{[]string{"x", "<{}>"}, 2, []string{"a b", "c"}, []string{"x", "<a b", "c>"}},
		{[]string{"x", "{}", "{/.}", "out/{/}", "if={}"}, 0, []string{"-n.txt"}, []string{"x", "./-n.txt", "./-n", "out/-n.txt", "if=./-n.txt"}},
		{[]string{"x"}, 1, []string{"-v"}, []string{"x", "-v"}},
		{[]string{"sh", "-c", "{}"}, 0, []string{"echo a"}, []string{"sh", "-c", "echo a"}},
		{[]string{"sh", "-c", `echo "${1}"`, "x"}, 1, []string{"a b"}, []string{"sh", "-c", `echo "${1}"`, "x", "a b"}},
		{[]string{"sh", "my.sh", "-c", "to {}"}, 0, []string{"a b"}, []string{"sh", "my.sh", "-c", "to a b"}},
		{[]string{"env", "bash", "-eo", "pipefail", "-c", "cat {}"}, 0, []string{"a b"}, []string{"env", "bash", "-eo", "pipefail", "-c", "cat 'a b'"}},
	} {
		got, err := newTemplate(c.command, c.columns).fill(binding{values: c.values, number: 7, slot: 2})
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q with %q: got %q, %v; want %q", c.command, c.values, got, err, c.want)
		}
	}
}
