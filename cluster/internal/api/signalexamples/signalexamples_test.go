package signalexamples

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type sessions map[uint64]uint64

func (s sessions) SessionOf(key uint64) uint64 { return s[key] }

func TestExample_IsWhatTheWorkersOfAJobAgreeOn(t *testing.T) {
	var r Registry
	open := sessions{1: 1, 2: 2, 3: 3, 4: 4}
	review := []*apiv1.TaskKind{{Name: "review"}}
	expect := func(version, want string) {
		t.Helper()
		q := &apiv1.DescribeSignalRequest{Name: "ok", Tasks: []string{"review"}, Version: version}
		if got := r.Example(open, q); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	r.Note(open, 1, &apiv1.Hello{Kinds: review, Namespace: "other", Signals: `{"ok":0}`})
	r.Note(open, 2, &apiv1.Hello{Kinds: []*apiv1.TaskKind{{Name: "preview"}}, Signals: `{"ok":0}`})
	expect("", "")
	r.Note(open, 3, &apiv1.Hello{Kinds: review, Version: "v1", Signals: `{"ok":false}`})
	expect("", "false")
	r.Note(open, 4, &apiv1.Hello{Kinds: review, Version: "v2", Signals: `{"ok":{"yes":false}}`})
	expect("", "")
	expect("v1", "false")
	delete(open, 3)
	expect("", `{"yes":false}`)
}

func TestNote_ForgetsClosedSessions(t *testing.T) {
	var r Registry
	for key := range uint64(1000) {
		r.Note(sessions{key: 1}, key, &apiv1.Hello{Signals: `{"ok":0}`})
	}
	if len(r.sessions) > minPrune {
		t.Errorf("it keeps %d sessions", len(r.sessions))
	}
}
