package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// misbehave starts both scripts. The files in $CONTROL make one process fail or hang, and never
// change what it prints.
const misbehave = `if [ -e "$CONTROL/fail-$me" ]; then exit 65; fi
while [ -e "$CONTROL/hang-$me" ]; do touch "$CONTROL/hanging"; sleep 0.05; done
`

// editor changes the files and the variable that a command line depends on. Every change gets a new
// number, which shows in the output.
type editor struct {
	ts      *testscript.TestScript
	rng     *rand.Rand
	dir     string
	version int
	tag     string
	history []string
}

var editedInputs = []string{"a", "b", "c", "d"}

func (e *editor) write(name, text string) {
	path := filepath.Join(e.dir, name)
	before, _ := os.Stat(path)
	e.ts.Check(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)))
	if before != nil && e.rng.IntN(2) == 0 { // as cp -p does; the size is the same too
		e.ts.Check(os.Chtimes(path, time.Time{}, before.ModTime()))
	}
	e.history = append(e.history, "write "+name)
}

func (e *editor) edit(kind int) {
	e.version++
	v := fmt.Sprintf("%03d", e.version)
	switch kind {
	case 0:
		e.write("step.sh", "read me rest\n"+misbehave+`tag=$1; shift; echo "$me	$rest" step`+v+` "$tag" $(cat "$@")`+"\n")
	case 1:
		e.write("reduce.sh", "me=$mapreduce_task_partition\n"+misbehave+"sed 's/$/ reduce"+v+"/'\n")
	case 2:
		e.write(fmt.Sprint("rules/", e.rng.IntN(3)), "rule"+v+"\n")
	case 3:
		e.tag, e.history = "tag"+v, append(e.history, "set TAG")
	default:
		name := editedInputs[kind%len(editedInputs)]
		e.write("in/"+name, name+" input"+v+"\n")
	}
}

func (e *editor) command(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = e.dir, []string{"TAG=" + e.tag, "LC_ALL=C"}
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "CONTROL", "GOMAXPROCS", "FANFOLD_ADDR", "FANFOLD_DATA", "XDG_CACHE_HOME"} {
		cmd.Env = append(cmd.Env, name+"="+e.ts.Getenv(name))
	}
	return cmd
}

// run runs fanfold while a control file exists, and interrupts it if a process hangs.
func (e *editor) run(args []string, control string) (stdout, stderr string, ok bool) {
	path, hanging := filepath.Join(e.ts.Getenv("CONTROL"), control), filepath.Join(e.ts.Getenv("CONTROL"), "hanging")
	_ = os.Remove(hanging)
	e.ts.Check(os.WriteFile(path, nil, 0o644))
	defer os.Remove(path)
	var out, said bytes.Buffer
	cmd := e.command(args...)
	cmd.Stdout, cmd.Stderr = &out, &said
	e.ts.Check(cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for interrupt := strings.HasPrefix(control, "hang"); ; {
		select {
		case err := <-ended:
			e.history = append(e.history, fmt.Sprintf("run with %s: %v\n%s", control, err, &said))
			return out.String(), said.String(), err == nil
		case <-time.After(10 * time.Millisecond):
			if _, err := os.Stat(hanging); err == nil && interrupt {
				_ = cmd.Process.Signal([]os.Signal{os.Interrupt, os.Kill}[e.rng.IntN(2)])
				interrupt = false
				_ = os.Remove(path)
			}
		}
	}
}

var keptSome = regexp.MustCompile(`keeping (the results of )?[1-9]`)

// scriptEdits is `edits map|mapreduce [FLAG...]`. It runs one command line again and again, with
// random failures, interruptions and edits. Whenever it succeeds, it must print what a shell does.
func scriptEdits(ts *testscript.TestScript, _ bool, args []string) {
	rounds := 3
	if testrun.Nightly() {
		rounds = 8
	}
	if n := os.Getenv("FANFOLD_TEST_EDITS"); n != "" {
		rounds = mustInt(ts, n)
	}
	name := strings.Join(args, "")
	e := &editor{ts: ts, rng: rand.New(rand.NewPCG(uint64(len(name)), uint64(rounds))), dir: ts.MkAbs(name)}
	for kind := range 4 + len(editedInputs) {
		e.edit(kind)
	}
	// The workers of map find the files by their paths, and those of mapreduce get copies.
	step, victims := fmt.Sprintf(`sh '%s/step.sh' "$TAG" '%[1]s'/rules/*`, e.dir), editedInputs[1:]
	line := slices.Concat([]string{"fanfold"}, args, []string{"--attempts", "1", "--env", "TAG", "--input", "in"})
	reference := `for f in in/*; do sh step.sh "$TAG" rules/* < $f; done`
	if args[0] == "map" {
		line = append(line, step+" < {}")
	} else {
		line = append(line, "--partitions", "2", "--mapper", `sh step.sh "$TAG" rules/*`, "--reducer", "sh reduce.sh")
		reference, victims = reference+" | sh reduce.sh", []string{"d", "1", "1"}
	}
	sorted := func(text string) []string { return slices.Sorted(strings.Lines(text)) }
	kept := false
	for round := range rounds {
		for _, control := range []string{"fail-", "hang-", "fail-", "none"}[e.rng.IntN(3):] {
			stdout, stderr, ok := e.run(line, control+victims[e.rng.IntN(len(victims))])
			kept = kept || keptSome.MatchString(stderr)
			want, err := e.command("sh", "-c", reference).Output()
			ts.Check(err)
			if (ok && !slices.Equal(sorted(stdout), sorted(string(want)))) || (!ok && control == "none") {
				ts.Fatalf("after\n%s\nthe output is\n%swant\n%s", strings.Join(e.history, "\n"), stdout, want)
			}
			if round > 0 && e.rng.IntN(4) > 0 { // the first round has no edits, and so must keep results
				e.edit([]int{0, 1, 1, 2, 3, 4, 5}[e.rng.IntN(7)])
			}
		}
	}
	if !kept {
		ts.Fatalf("no run kept a result:\n%s", strings.Join(e.history, "\n"))
	}
}
