//go:build full

package operatortest

import (
	"slices"
	"testing"
	"time"
)

func TestHasMajority_HoldsOnlyInEveryPossibleConfiguration(t *testing.T) {
	up := func(m membership) *node { return &node{membership: m, enabled: true, running: true} }
	down := func(m membership) *node { return &node{membership: m, enabled: true, running: true, failed: true} }
	for _, test := range []struct {
		name  string
		nodes []*node
		want  bool
	}{
		{name: "two of three", nodes: []*node{up(voter), up(voter), down(voter), down(removed)}, want: true},
		{name: "a fourth joins", nodes: []*node{up(voter), up(voter), down(voter), up(joining)}, want: true},
		{name: "a failed node may have a vote", nodes: []*node{up(voter), down(joining)}},
		{name: "a healthy node may have none", nodes: []*node{up(voter), down(voter), up(leaving)}},
		{name: "a voter has no data", nodes: []*node{up(voter), up(voter), down(voter), up(emptied)}},
	} {
		if got := hasMajority(test.nodes); got != test.want {
			t.Errorf("%s: got %t, want %t", test.name, got, test.want)
		}
	}
}

func TestLedger_ARestoreExcusesOnlyTheJobsSinceItsPoint(t *testing.T) {
	at := func(hours time.Duration) time.Time { return time.Now().Add(hours * time.Hour) }
	var jobs ledger
	jobs.add(receipt{id: "before", submitted: at(-5), acknowledged: at(-4)})
	jobs.add(receipt{id: "during the backup", submitted: at(-4), acknowledged: at(-2)})
	jobs.restoredTo(at(-3))
	jobs.add(receipt{id: "after", submitted: at(1), acknowledged: at(2)})
	if got := jobs.required(); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("required: %q", got)
	}
}
