package shellanalysis

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func inScratch(t *testing.T, files map[string]string) {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnalyze_FindsAFileHoweverItIsSpelled(t *testing.T) {
	inScratch(t, map[string]string{"lib/a.py": ""})
	t.Setenv("NAME", "a")
	for line, want := range map[string]Use{
		"python3 -u lib/a.py|cat":                       Script,
		`python "$HOME/lib/$NAME.py"`:                   Script,
		"python ~/lib/a.py":                             Script,
		"LC_ALL=C env A=b ./lib/a.py 1":                 Program,
		"awk -f lib/a.py":                               Script,
		"awk -flib/a.py":                                Quoted,
		"sed --file=lib/a.py":                           Quoted,
		`awk 'BEGIN { getline x < "lib/a.py" }'`:        Quoted,
		`awk '{ print > "lib/a.py" }'`:                  Redirect,
		"cd lib && python a.py":                         Script,
		"cd ~; cd lib; python3 -m a":                    Module,
		"PYTHONPATH=lib python3 -m a":                   Module,
		`bash -o pipefail -c 'python "lib/a.py" | cat'`: Script,
		"cat lib/*.py":                                  Operand,
		`f=lib/a; echo "$(cat "$f".py)"`:                Operand,
		"for f in l?b/*; do cat $f; done":               Operand,
		"sort < lib/a.py":                               Operand,
		"[ -e lib/a.py ]":                               Tested,
		"cat 2>&1 >> lib/a.py":                          Redirect | Append,
		"sed 'unclosed lib/a.py":                        Quoted,
		"python a.py":                                   0,
	} {
		var got Use
		for path, use := range Analyze(Args(line)).Paths {
			if path == filepath.Join("lib", "a.py") || path == filepath.Join(os.Getenv("HOME"), "lib", "a.py") {
				got |= use
			}
		}
		if got != want {
			t.Errorf("%s: the use is %07b, want %07b", line, got, want)
		}
	}
	if got := Analyze(Args(`sed "s/$/ $TAG ${B:-c} $_ $PWD/" | awk '{ print $1, ENVIRON["C"] }'`)).Variables; !slices.Equal(got, []string{"B", "C", "TAG"}) {
		t.Errorf("the variables are %q", got)
	}
	for line, want := range map[string]bool{"cat a | grep b > c": true, "sed s/a/b/ c": true, "sed -i s/a/b/ c": false, "sh a": false, "cat $(./a)": false} {
		if got := Analyze(Args(line)).ReadOnly; got != want {
			t.Errorf("%s: ReadOnly is %v", line, got)
		}
	}
}

func TestAnalyze_AVariableThatTheCommandSetsIsNotRequired(t *testing.T) {
	for line, want := range map[string]string{
		`echo $TAG ${DIR:-a}`:                                  "TAG",
		`PYTHONPATH=$LIB:$PYTHONPATH python3`:                  "LIB",
		`export NAME=a; echo $NAME`:                            "",
		`for USER in a b; do echo $USER; done`:                 "",
		`TAG=v$TAG; echo $TAG`:                                 "TAG",
		`TAG=$(echo $TAG); echo $TAG`:                          "TAG",
		`echo $TAG; TAG=x`:                                     "TAG",
		`TAG=x echo $TAG`:                                      "TAG",
		`TAG=x true; echo $TAG`:                                "TAG",
		`TAG=x sh -c 'echo $TAG'`:                              "",
		`sh -c 'TAG=x'; echo $TAG`:                             "TAG",
		`TAG=${TAG:-x}; echo $TAG`:                             "",
		`for F in $F; do echo $F; done`:                        "F",
		`DATAPATH=$DATAPATH/a; echo $DATAPATH`:                 "DATAPATH",
		`A=x awk 'BEGIN { print ENVIRON["A"], ENVIRON["B"] }'`: "B",
	} {
		if got := strings.Join(Analyze(Args(line)).Required, " "); got != want {
			t.Errorf("%s: requires %q, want %q", line, got, want)
		}
	}
}

func TestPrepare_StartsScriptsAsAShellDoes(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs sh")
	}
	inScratch(t, map[string]string{"plain": "echo $1\n", "dos": "#!/bin/sh\r\necho $1\r\n", "dos.sh": "echo\r\n", "dos.py": "print()\r\n",
		"dos.pl": "#!/usr/bin/perl -w\r\n", "dos-env": "#!/usr/bin/env -S sh -e\r\n"})
	args, err := Prepare("", []string{"./plain", "a"})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(args[0], args[1:]...).Output(); err != nil || string(out) != "a\n" {
		t.Errorf("%q printed %q, %v", args, out, err)
	}
	for _, script := range []string{"./dos", "./dos-env"} {
		if _, err := Prepare("", []string{script}); err == nil || !strings.Contains(err.Error(), "CRLF") {
			t.Errorf("%s, which has CRLF: %v", script, err)
		}
	}
	if _, err := Prepare("", []string{"./dos.pl"}); err != nil {
		t.Errorf("a script with CRLF after an option: %v", err)
	}
	if problems := Analyze(Args("./dos | sh dos.sh | python3 dos.py | ./plain")).CheckScripts(); len(problems) != 2 {
		t.Errorf("the problems are %q", problems)
	}
}
