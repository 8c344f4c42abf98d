package fsmtest

import (
	"fmt"
	"strings"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/kernel"
)

// Save stores a checkpoint. Sometimes it uses a lease that has ended, and checks that nothing is
// stored.
func (s *Script) Save(t *rapid.T) {
	g, live, ok := s.anyLease(t)
	if !ok {
		t.Skip()
	}
	slot := uint32(rapid.IntRange(0, 4).Draw(t, "slot"))
	name := ""
	if slot > 0 {
		name = fmt.Sprint("step", slot)
	}
	doc := `"` + strings.Repeat("x", rapid.IntRange(0, 300).Draw(t, "size")) + `"`
	before := s.H.M.State.Saves
	r := s.Apply(Save(g, slot, name, uint64(rapid.IntRange(0, 3).Draw(t, "seq")), doc))
	if !live && s.H.M.State.Saves != before {
		t.Fatal("a checkpoint was accepted under a lease that is over")
	}
	if no := r.Answers[0].Refusal; live && no != nil && no.Code != kernel.CodeConflict && no.Code != kernel.CodeCanceled {
		t.Fatal(no)
	}
}

// Log appends log lines. Sometimes it uses a lease that has ended, and checks that nothing is
// stored.
func (s *Script) Log(t *rapid.T) {
	g, live, ok := s.anyLease(t)
	if !ok {
		t.Skip()
	}
	var lines []string
	for range rapid.IntRange(0, 12).Draw(t, "lines") {
		lines = append(lines, strings.Repeat("x", rapid.SampledFrom([]int{0, 10, 4000, 5000}).Draw(t, "size")))
	}
	before := s.H.M.State.LogLines
	s.Apply(LogLines(g, lines...))
	if !live && s.H.M.State.LogLines != before {
		t.Fatal("lines were kept under a lease that is over")
	}
}

// anyLease draws a live or an ended lease. ok is false if there is none of the drawn kind.
func (s *Script) anyLease(t *rapid.T) (g kernel.Grant, live, ok bool) {
	live = len(s.endedLeases) == 0 || rapid.IntRange(0, 4).Draw(t, "over") > 0
	from := s.Held
	if !live {
		from = s.endedLeases
	}
	if len(from) == 0 {
		return g, live, false
	}
	return rapid.SampledFrom(from).Draw(t, "lease"), live, true
}
