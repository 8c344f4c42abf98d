package sim

import (
	"bufio"
	"encoding/json"
	"flag"
	"io"
	"os"
	"runtime/debug"
	"testing"
)

// testing/synctest needs a *testing.T, which a program that is not a test can get only from
// testing.Main. That function exits when it is done, so plans run in a child process. The parent
// then also survives a panic or deadlock in a simulated node.

// Serve reads plans from in, one JSON object per line, and writes a Result for each to out. It
// never returns: the process exits at the end of in.
func Serve(in io.Reader, out io.Writer) {
	testing.Init()
	if err := flag.CommandLine.Parse([]string{"-test.timeout=0"}); err != nil {
		panic(err)
	}
	serve := testing.InternalTest{Name: "sim", F: func(t *testing.T) {
		plans, results := json.NewDecoder(bufio.NewReader(in)), json.NewEncoder(out)
		for {
			var p Plan
			if err := plans.Decode(&p); err == io.EOF {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			if err := results.Encode(simulate(t, p, quiet)); err != nil {
				t.Fatal(err)
			}
		}
	}}
	debug.SetGCPercent(400) // a plan makes little garbage, and two collections follow it
	os.Stdout = os.Stderr   // keep package testing's output out of the results
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{serve}, nil, nil)
}

// Environment holds the variables for a process that runs plans. They make runs more deterministic:
// one thread, no asynchronous preemption, and a global random source that can be seeded.
var Environment = []string{"GOMAXPROCS=1", "GODEBUG=randseednop=0,asyncpreemptoff=1"}
