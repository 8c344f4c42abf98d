//go:build full

package coverage

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

func second(n float64) time.Time { return time.Unix(0, int64(n*float64(time.Second))) }

// at sets the time of the latest entry.
func (s *script) at(n float64) { (*s)[len(*s)-1].AppendedAt = second(n) }

func TestCount_TellsOfAWorkersEndAfterASuccess(t *testing.T) {
	killed := []diagnosis.Event{{Kind: diagnosis.KilledAfter, Task: "f", Step: "b", Function: true, Delay: time.Second / 2}}
	for _, test := range []struct {
		name  string
		aimed Aimed
		lost  bool
		want  []diagnosis.Event
	}{
		{name: "a random kill", aimed: Aimed{Stops: []Stop{{Begin: second(10.5)}}}, lost: true, want: killed},
		{name: "an aimed kill", aimed: Aimed{Kills: []Kill{{Sessions: []uint64{1}, At: second(10.5)}}}, want: killed},
		{name: "an earlier kill of another worker", aimed: Aimed{Stops: []Stop{{Begin: second(8)}}}, lost: true},
		{name: "a kill of another worker", aimed: Aimed{Stops: []Stop{{Begin: second(10.5)}}}},
		{
			name:  "a deploy",
			aimed: Aimed{Stops: []Stop{{Deploy: true, Begin: second(9), End: second(12)}}},
			want:  []diagnosis.Event{{Kind: diagnosis.Deployed, Task: "f", Step: "b", Function: true}},
		},
	} {
		s := new(script)
		s.open(1)
		f := s.grant(1)
		s.step(f, 1, "a", accepted)
		s.at(1)
		s.step(f, 2, "b", accepted)
		s.at(10)
		(*s)[len(*s)-1].Commands[0].GetWriteJournal().Suspend = true
		closing := &fsmpb.CloseSession{Session: 1, Lost: test.lost}
		s.add(&fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: closing}}, accepted)
		s.at(11.5)
		if diff := cmp.Diff(test.want, s.countWith(test.aimed).Events); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}

func TestCount_TellsTheOutcomeOfADrain(t *testing.T) {
	for want, then := range map[diagnosis.Kind]func(*script, fsm.Fence){
		diagnosis.DrainedSuccess: func(s *script, f fsm.Fence) { s.step(f, 2, "b", accepted) },
		diagnosis.Drained: func(s *script, f fsm.Fence) {
			release := &fsmpb.ReleaseTask{Fence: f.Proto()}
			s.add(&fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: release}}, accepted)
			s.step(s.grant(1), 1, "b", accepted)
		},
	} {
		s := new(script)
		s.open(1)
		f := s.grant(1)
		s.step(f, 1, "a", accepted)
		then(s, f)
		table := s.countWith(Aimed{Drains: map[fsm.Fence]uint64{f: 1}})
		events := []diagnosis.Event{{Kind: want, Task: "f", Step: "b", Function: true, Again: want == diagnosis.Drained}}
		if diff := cmp.Diff(events, table.Events); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		if diff := cmp.Diff([]string{"f/a"}, table.Missed(Drained)); diff != "" {
			t.Errorf("%s: never drained (-want +got):\n%s", want, diff)
		}
	}
}
