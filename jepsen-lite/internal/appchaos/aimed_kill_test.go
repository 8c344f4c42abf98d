//go:build full && unix

package appchaos

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
)

func TestVictims_AreOnlyProcessesThatMayDie(t *testing.T) {
	// Each process is a child of the shell whose PID is a tenth of its own.
	groupOf := func(pid int) int { return pid / 10 }
	for _, test := range []struct {
		name   string
		change func(r *run, sessions []stepfault.Session)
		want   []int
	}{
		{name: "a default name", want: []int{0}, change: func(*run, []stepfault.Session) {}},
		{name: "another worker is fragile", want: []int{0}, change: func(_ *run, s []stepfault.Session) {
			s[1].Fragile = true
		}},
		{name: "it is fragile", change: func(_ *run, s []stepfault.Session) { s[0].Fragile = true }},
		{name: "its second session is fragile", change: func(_ *run, s []stepfault.Session) {
			s[1].Worker = s[0].Worker
			s[1].Fragile = true
		}},
		{name: "a name of its own", want: []int{0, 1}, change: func(_ *run, s []stepfault.Session) {
			s[0].Worker = "mail-2"
		}},
		{name: "a name of its own, and a fragile neighbor", change: func(_ *run, s []stepfault.Session) {
			s[0].Worker = "mail"
			s[1].Fragile = true
		}},
		{name: "it is frozen", change: func(r *run, _ []stepfault.Session) { r.frozen = r.workers[0] }},
		{name: "another worker is starting", change: func(_ *run, s []stepfault.Session) { s[1].Connected = false }},
		{name: "it is part of the load", change: func(_ *run, s []stepfault.Session) { s[0].Worker = "host-3001" }},
	} {
		r := &run{workers: []*command{{pid: 100}, {pid: 200}}, load: &command{pid: 300}}
		q := stepfault.KillRequest{Session: 1, Sessions: []stepfault.Session{
			{ID: 1, Worker: "host-1001", Connected: true}, {ID: 2, Worker: "host-2001", Connected: true},
		}}
		test.change(r, q.Sessions)
		if got, _, _ := r.victims(q, groupOf); !slices.Equal(got, test.want) {
			t.Errorf("%s: killed %v, want %v", test.name, got, test.want)
		}
	}
}

func TestMissingProgram_JudgesOnlyPlainWords(t *testing.T) {
	for line, want := range map[string]bool{
		"./no-such-app check": true, "no-such-program check": true,
		"": false, "sh check.sh": false, "cd app && ./check": false, "[ -e x ]": false, "N=1 ./check": false,
		"~/check": false, `"$APP" check`: false, "if true; then exit 1; fi": false,
	} {
		if _, got := missingProgram(line); got != want {
			t.Errorf("%q: missing is %v", line, got)
		}
	}
}
