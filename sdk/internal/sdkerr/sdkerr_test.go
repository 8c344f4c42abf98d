package sdkerr

import "testing"

func TestClip_KeepsValidUTF8(t *testing.T) {
	if got := Clip("aé\xff", 2); got != "a" {
		t.Errorf("got %q", got)
	}
}
