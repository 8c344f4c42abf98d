//go:build full

package coverage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

var (
	accepted = fsm.Answer{}
	stale    = fsm.Answer{Refusal: &fsm.Refusal{Code: fsm.CodeStale}}
)

// script writes the log of one job of the function f.
type script []committedlog.Entry

func (s *script) add(c *fsmpb.Command, a fsm.Answer) {
	result := &fsm.Result{Answers: []fsm.Answer{a}}
	*s = append(*s, committedlog.Entry{Index: uint64(len(*s) + 1), Commands: []*fsmpb.Command{c}, Result: result})
}

// open gives all workers the same name.
func (s *script) open(session uint64) {
	open := &fsmpb.OpenSession{Worker: "w", Kinds: []*fsmpb.TaskKind{{Name: "f"}, {Name: "unused"}}}
	s.add(&fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: open}}, fsm.Answer{Session: session})
}

func (s *script) grant(session uint64) fsm.Fence {
	g := fsm.Grant{Session: session, Fence: fsm.Fence{Index: uint64(len(*s))}, Kind: "f", MayOverlap: true}
	*s = append(*s, committedlog.Entry{Result: &fsm.Result{Grants: []fsm.Grant{g}}})
	return g.Fence
}

func (s *script) step(f fsm.Fence, sequence uint64, name string, a fsm.Answer) {
	records := []*fsmpb.JournalRecord{{Kind: kindStep, Name: name}}
	write := &fsmpb.WriteJournal{Fence: f.Proto(), Sequence: sequence, Records: records}
	s.add(&fsmpb.Command{Kind: &fsmpb.Command_WriteJournal{WriteJournal: write}}, a)
}

func (s *script) count() *Table { return s.countWith(Aimed{}) }

func (s *script) countWith(aimed Aimed) *Table {
	aimed.Spares = func(fsm.TaskRef) bool { return false }
	return Count(*s, aimed)
}

func TestCount_CountsOnlyWhatWorkersReported(t *testing.T) {
	for _, test := range []struct {
		name string
		then func(s *script, first fsm.Fence)
		want [4]int // for step b: ran, repeated, moved, stalled
	}{
		{name: "a write is sent twice", want: [4]int{1, 0, 0, 0}, then: func(s *script, first fsm.Fence) {
			s.step(first, 2, "b", accepted)
			s.step(first, 2, "b", stale)
		}},
		{name: "a dropped result", want: [4]int{2, 1, 0, 0}, then: func(s *script, first fsm.Fence) {
			s.step(first, 2, "b", stale)
			s.step(s.grant(1), 1, "b", accepted)
		}},
		{name: "a stall that never resumes", want: [4]int{1, 0, 1, 0}, then: func(s *script, _ fsm.Fence) {
			s.step(s.grant(2), 1, "b", accepted)
		}},
		{name: "a stall", want: [4]int{2, 1, 1, 1}, then: func(s *script, first fsm.Fence) {
			s.step(s.grant(2), 1, "b", accepted)
			s.step(first, 2, "b", stale)
		}},
		{name: "a new session of the same worker", want: [4]int{1, 0, 0, 0}, then: func(s *script, _ fsm.Fence) {
			lost := &fsmpb.CloseSession{Session: 1, Lost: true}
			s.add(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: lost}}, accepted)
			s.open(3)
			s.step(s.grant(3), 1, "b", accepted)
		}},
	} {
		s := new(script)
		s.open(1)
		s.open(2)
		first := s.grant(1)
		s.step(first, 1, "a", accepted)
		test.then(s, first)
		table := s.count()
		b := table.Rows[2]
		if got := [4]int{b.Ran.Count, b.Repeated.Count, b.Moved.Count, b.Stalled.Count}; got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
		if got := table.Missed(Ran); !slices.Equal(got, []string{"unused"}) {
			t.Errorf("%s: never ran: %v", test.name, got)
		}
	}
}

func TestCount_RemembersAHoldThatHasEnded(t *testing.T) {
	s := new(script)
	s.open(1)
	hold := &fsmpb.FailTask{Fence: s.grant(1).Proto(), HeldAt: 4, Error: &fsmpb.Error{Type: "fanfold.JournalMismatch"}}
	s.add(&fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: hold}}, accepted)
	s.step(s.grant(1), 1, "a", accepted)
	if table := s.count(); table.Total(Held).Count != 1 || !table.Holds[0].Nondeterministic {
		t.Errorf("%+v", table)
	}
}

func TestCount_LimitsTheRowsOfAFunction(t *testing.T) {
	s := new(script)
	s.open(1)
	for i := range maxSteps + 7 {
		s.step(s.grant(1), 1, fmt.Sprint("item ", i), accepted)
	}
	if rest := s.count().Rows[maxSteps+1]; rest.Step != otherSteps || rest.Ran.Count != 7 {
		t.Errorf("%+v", rest)
	}
}

func TestCount_TellsWhichFaultHitWhichStep(t *testing.T) {
	release := func(s *script, f fsm.Fence) {
		task := &fsmpb.ReleaseTask{Fence: f.Proto()}
		s.add(&fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: task}}, accepted)
	}
	lose := func(s *script, _ fsm.Fence) {
		lost := &fsmpb.CloseSession{Session: 1, Lost: true}
		s.add(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: lost}}, accepted)
	}
	first := fsm.Fence{Index: 2}
	killAt := func(sequence uint64) []Kill { // long after step a
		return []Kill{{Fence: first, Sequence: sequence, Sessions: []uint64{1}, At: time.Now()}}
	}
	for _, test := range []struct {
		want        diagnosis.Kind
		cut         func(*script, fsm.Fence)
		reportsLate bool
		aimed       Aimed
		killed      int
	}{
		{want: diagnosis.Repeat, cut: release, reportsLate: true},
		{want: diagnosis.Released, cut: release},
		{
			want: diagnosis.LateStall, cut: release, reportsLate: true,
			aimed: Aimed{Evictions: map[fsm.Fence]diagnosis.Kind{first: diagnosis.LateStall}},
		},
		{want: diagnosis.Lost, cut: lose},
		{want: diagnosis.Frozen, cut: lose, reportsLate: true},
		{want: diagnosis.Kill, cut: lose, aimed: Aimed{Kills: killAt(1)}, killed: 1},
		{want: diagnosis.Kill, cut: release, killed: 1, aimed: Aimed{
			Kills: killAt(1), Evictions: map[fsm.Fence]diagnosis.Kind{first: diagnosis.Kill},
		}},
		// This kill was meant for step a, whose result arrived first.
		{want: diagnosis.Kill, cut: lose, aimed: Aimed{Kills: killAt(0)}},
	} {
		s := new(script)
		s.open(1)
		s.open(2)
		s.step(s.grant(1), 1, "a", accepted)
		test.cut(s, first)
		s.step(s.grant(2), 1, "b", accepted)
		if test.reportsLate {
			s.step(first, 2, "b", stale)
		}
		table := s.countWith(test.aimed)
		want := []diagnosis.Event{
			{Kind: test.want, Task: "f", Step: "b", Function: true, Again: true},
			{Kind: diagnosis.Move, Task: "f", Step: "b", Function: true},
		}
		if !slices.Equal(table.Events, want) || table.Total(Killed).Count != test.killed {
			t.Errorf("%s: events %+v, killed %d", test.want, table.Events, table.Total(Killed).Count)
		}
	}
}

func TestCount_TellsOfAStalledAttemptThatDiedWithItsWorker(t *testing.T) {
	for _, workedOn := range []bool{false, true} {
		s := new(script)
		s.open(1)
		s.open(2)
		stalled := s.grant(1)
		release := &fsmpb.ReleaseTask{Fence: stalled.Proto()}
		s.add(&fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: release}}, accepted)
		s.step(s.grant(2), 1, "a", accepted)
		if workedOn {
			s.step(s.grant(1), 1, "b", accepted)
			(*s)[len(*s)-1].AppendedAt = time.Time{}.Add(5 * time.Second)
		}
		lost := &fsmpb.CloseSession{Session: 1, Lost: true}
		s.add(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: lost}}, accepted)
		table := s.countWith(Aimed{Evictions: map[fsm.Fence]diagnosis.Kind{stalled: diagnosis.Interruption}})
		died := func(e diagnosis.Event) bool { return e.Kind == diagnosis.LostStall && e.Step == "a" }
		if slices.ContainsFunc(table.Events, died) == workedOn {
			t.Errorf("the worker has worked on: %v, events: %+v", workedOn, table.Events)
		}
	}
}

func TestCount_TellsOfAKillThatTheClusterHasNotNoticed(t *testing.T) {
	s := new(script)
	s.open(1)
	s.grant(1)
	table := s.countWith(Aimed{Kills: []Kill{{Sessions: []uint64{1}}}})
	if want := []diagnosis.Event{{Kind: diagnosis.Kill, Task: "f"}}; !slices.Equal(table.Events, want) {
		t.Errorf("events: %+v", table.Events)
	}
}
