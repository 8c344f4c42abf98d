package nodestats

import "testing"

func TestAlternations_NeedASuccessBetweenTwoFailures(t *testing.T) {
	for name, c := range map[string]struct {
		success, failure Span // after a first failure at 100
		want             uint64
	}{
		"in between":       {success: Span{110, 120}, failure: Span{130, 140}, want: 1},
		"an outage begins": {success: Span{90, 120}, failure: Span{130, 140}},
		"an outage ends":   {success: Span{110, 120}, failure: Span{105, 140}},
	} {
		var ms Meters
		m := ms.Of(Route{})
		ms.AddToStreak(m, 1, 1, 100, Span{95, 100})
		m.LastSuccess = c.success
		ms.AddToStreak(m, 1, 1, 100, c.failure)
		ms.AddToStreak(m, 1, 1, 100, c.failure)
		if got := ms.Alternations(1, 1, 100); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		ms.AddToStreak(m, 1, 1, 200, Span{195, 200})
		if got := ms.Alternations(1, 1, 200); got != 0 {
			t.Errorf("%s: a new streak begins with %d", name, got)
		}
	}
}
