//go:build full

package checks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm"
)

// The diagram has one arrow for each pair of states, labeled with all events that lead along it.
func TestStateMachine_DiagramIsFsmMoves(t *testing.T) {
	var arrows []string
	events := map[string][]string{}
	for _, m := range fsm.Moves {
		from := "[*]"
		if m.From != 0 {
			from = m.From.String()
		}
		arrow := from + " --> " + m.To.String()
		if events[arrow] == nil {
			arrows = append(arrows, arrow)
		}
		events[arrow] = append(events[arrow], m.On)
	}
	var want strings.Builder
	for _, arrow := range arrows {
		fmt.Fprintf(&want, "    %s: %s\n", arrow, strings.Join(events[arrow], ", "))
	}
	_, rest, _ := strings.Cut(read(t, statePage), "```mermaid\nstateDiagram-v2\n")
	got, _, _ := strings.Cut(rest, "```")
	if diff := cmp.Diff(want.String(), got); diff != "" {
		t.Errorf("the diagram is not fsm.Moves (-program +page):\n%s", diff)
	}
}
