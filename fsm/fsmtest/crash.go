package fsmtest

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/kernel"
)

// GrantsOf returns the leases that a session holds.
func (h *Harness) GrantsOf(t *testing.T, session uint64) []kernel.Grant {
	v := h.M.View()
	defer v.Close()
	g, _, err := v.Leases(session)
	if err != nil {
		t.Fatal(err)
	}
	return g
}
