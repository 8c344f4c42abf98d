//go:build full

package checks_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm"
)

const statePage = "internals/state-machine.md"

func stateName(s fsm.TaskState) string {
	if s == 0 {
		return "(new)"
	}
	return s.String()
}

func TestStateMachine_TableIsFsmMoves(t *testing.T) {
	var want, got []string
	for _, m := range fsm.Moves {
		want = append(want, fmt.Sprintf("%s %s %s", stateName(m.From), m.On, m.To))
	}
	for _, row := range rows(t, statePage, "Task transitions") {
		for from := range strings.SplitSeq(row[0], ", ") {
			for event := range strings.SplitSeq(row[1], ", ") {
				got = append(got, from+" "+event+" "+row[2])
			}
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the table of moves is not fsm.Moves (-program +page):\n%s", diff)
	}
}

func TestStateMachine_StatesAreThoseOfTheProgram(t *testing.T) {
	var want, got []string
	for s := fsm.TaskBlocked; s.String() != ""; s++ {
		want = append(want, fmt.Sprint(s, " ended: ", s.Ended()))
	}
	for _, row := range rows(t, statePage, "Task states") {
		got = append(got, fmt.Sprint(row[0], " ended: ", row[2] == "yes"))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("states of a task (-program +page):\n%s", diff)
	}
}

func TestStateMachine_JobStatesExist(t *testing.T) {
	named := map[string]bool{}
	for _, row := range rows(t, statePage, "Job states") {
		for _, name := range []string{row[0], row[2]} {
			if _, ok := fsm.ParseJobState(name); !ok && name != "(new)" {
				t.Errorf("the page names job state %q, which does not exist", name)
			}
			named[name] = true
		}
	}
	for s := fsm.JobRunning; s.String() != ""; s++ {
		if !named[s.String()] && s != fsm.JobPaused { // reserved
			t.Errorf("the page does not say how a job comes to be %s", s)
		}
	}
}
