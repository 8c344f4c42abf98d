package httpapi

import "testing"

// The Ruby and .NET workers decode a lease to report a result in chunks.
func TestLease_KeepsItsEncoding(t *testing.T) {
	l := lease{Job: [16]byte([]byte("0123456789abcdef")), Step: 1, Shard: 2, Index: 3, Pos: 4}
	const want = "MDEyMzQ1Njc4OWFiY2RlZgAAAAEAAAAAAAAAAgAAAAAAAAADAAAABA"
	if got := l.String(); got != want {
		t.Errorf("the lease is %s, want %s", got, want)
	}
}
