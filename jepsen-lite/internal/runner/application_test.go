//go:build full

package runner

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/internal/canaryclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

func TestExperience_EachFindingViolatesItsRule(t *testing.T) {
	for _, c := range []struct {
		name string
		in   experience
		want []string
	}{
		{name: "nothing"},
		{name: "undecided", in: experience{Findings: canaryclient.Findings{Undecided: []string{"x"}}}},
		{name: "other error", in: experience{ops: []history.Op{{Outcome: history.Fail, Answer: "NO_LEADER"}}}},
		{name: "hung", in: experience{Findings: canaryclient.Findings{Hung: []string{"x"}}}, want: []string{"a call hung"}},
		{name: "exit", in: experience{exits: []string{"x"}}, want: []string{"a worker exited"}},
		{
			name: "observer denied",
			in:   experience{Findings: canaryclient.Findings{Denied: []string{"x"}}},
			want: []string{"a call was denied"},
		},
		{
			name: "workload denied",
			in:   experience{ops: []history.Op{{Outcome: history.Unknown, Answer: "UNAUTHENTICATED"}}},
			want: []string{"a call was denied"},
		},
	} {
		var got []string
		for _, v := range c.in.verdicts() {
			if !v.Held() {
				got = append(got, v.Violation())
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: violations (-want +got):\n%s", c.name, diff)
		}
	}
}
