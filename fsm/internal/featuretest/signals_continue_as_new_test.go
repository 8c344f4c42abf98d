package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A buffered signal is delivered in the entry that completes the previous handler, without delay.
// The number of reads does not depend on how many signals are buffered or were consumed.
func TestAgain_TakesAQueuedSignalInTheEntryThatEndsTheRun(t *testing.T) {
	const queued = 400
	about := `"options":{"subject":"/0"}`
	for name, c := range map[string]struct {
		graph   *dag.Graph
		subject bool
	}{
		"job":     {graph: cart(t)},
		"subject": {graph: cart(t, about), subject: true},
		"select": {graph: graph(t, true, "put", await("go"), await("stop", `"options":{"within_ms":5000}`),
			raceStep("first", "", "@go", "@stop"), task("put", winner("first")))},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSignalScenario(t, meta.Version)
			s.M.Opts.CheckInvariants = false
			cmds := []*fsmpb.Command{fsmtest.Submit("a", c.graph, `[7]`)}
			for i := range queued {
				if c.subject {
					cmds = append(cmds, sendAbout("7", "go", i))
				} else {
					cmds = append(cmds, send(jobA, "go", i))
				}
			}
			s.do(cmds...)
			for i := range queued {
				g := s.next(fmt.Sprint(i))
				r := s.do(fsmtest.LogLines(g, "handled"), fsmtest.Complete(g, "true"))
				if r.Work.KeysRead > 80 {
					t.Fatalf("signal %d read %d keys", i, r.Work.KeysRead)
				}
			}
			if run := s.Job(jobA).Run; run != queued {
				t.Errorf("%d runs, want %d", run, queued)
			}
			if err := s.M.Check(); err != nil {
				t.Error(err)
			}
			s.Replay(7)
		})
	}
}

func TestAgain_RunWithAMapStartsClean(t *testing.T) {
	// The last list is above the limit for deleting key by key.
	for _, items := range []int{3, 600} {
		s := newSignalScenario(t, meta.Version)
		s.M.Opts.CheckInvariants = items < 10
		g := graph(t, true, "last", await("go"), step("map", "each", "t", "@go", []string{`"options":{"tolerate":1}`}), task("last", "$each"))
		list := "[0" + strings.Repeat(",0", items-1) + "]"
		s.do(fsmtest.Submit("a", g, `0`), send(jobA, "go", list), send(jobA, "go", "[5,6]"))
		for n := range items {
			g := s.running[0]
			s.running = s.running[1:]
			if n == 1 {
				s.do(fsmtest.Failure(g, "tolerated", true))
			} else {
				s.do(fsmtest.Complete(g, "1"))
			}
		}
		s.handle("[1"+strings.Repeat(",1", items-2)+"]", "true")
		s.wait(1)
		s.do(fsmtest.Complete(s.next("5", "6"), "7"))
		s.handle("6", "8")
		s.handle("[7,8]", "false")
		s.expect(jobA, record.JobSuccess, 0)
		if err := s.M.Check(); err != nil {
			t.Error(err)
		}
		s.Replay(50)
	}
}

func TestAgain_LoopThatConsumesNoSignalIsRateLimited(t *testing.T) {
	for name, g := range map[string]*dag.Graph{
		"no wait": graph(t, true, "put", task("put", input)),
		"timeout": graph(t, true, "put", await("go", `"options":{"within_ms":1}`), task("put", input, after("go"))),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSignalScenario(t, meta.Version)
			s.do(fsmtest.Submit("a", g, `0`))
			for range 99 {
				s.wait(5)
				if len(s.running) > 0 {
					s.handle("0", "true")
				}
			}
			if run := s.Job(jobA).Run; run != 5 {
				t.Errorf("%d runs in half a second, want 5", run)
			}
		})
	}
}
