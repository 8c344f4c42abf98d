package logstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestLogBytes_CutIsWantedAtTheLimitAndHalfStays(t *testing.T) {
	b := NewSizeTracker(1000)
	store := func(from, to uint64, size int) {
		for i := from; i <= to; i++ {
			b.stored([]*raft.Log{{Index: i, Data: make([]byte, size)}})
		}
	}
	wanted := func() bool {
		select {
		case <-b.full:
			return true
		default:
			return false
		}
	}
	store(1, 9, 100)
	if wanted() {
		t.Fatal("a cut at 900 of 1,000 bytes")
	}
	store(10, 10, 100)
	if !wanted() {
		t.Fatal("no cut at 1,000 of 1,000 bytes")
	}
	if n := b.Trailing(); n != 5 {
		t.Fatalf("%d entries of 100 bytes stay of a half of 500, want 5", n)
	}
	store(11, 14, 100)
	if wanted() {
		t.Fatal("the count did not begin anew")
	}
	store(15, 15, 5000)
	if n := b.Trailing(); !wanted() || n != 1 {
		t.Fatalf("%d entries stay when the newest alone is over the limit, want 1", n)
	}
	if sum := b.Appended(); sum != 14*100+5000 {
		t.Fatalf("%d bytes were stored in all, want 6,400: cuts do not count", sum)
	}
}
