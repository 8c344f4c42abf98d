package sdk

import "testing"

func TestOverrideCache_EvictsTheLeastRecentlyUsed(t *testing.T) {
	var c overrideCache
	graph := make([]byte, overridesBytes/3)
	for i := range byte(4) {
		c.put([32]byte{i}, graph)
		c.get([32]byte{0})
	}
	for i, want := range []bool{true, false, true, true} {
		if _, got := c.get([32]byte{byte(i)}); got != want {
			t.Errorf("graph %d is cached: %v", i, got)
		}
	}
}
