package data

import "testing"

func TestSkippedNameOf_DiffersOnceAnotherClusterHasMapped(t *testing.T) {
	name := func(second string) string {
		return skippedNameOf([]run{{Tally: recordCounts{File: "skipped-0-800000"}}, {Tally: recordCounts{File: second}}})
	}
	original, again := name("skipped-1-900000"), name("skipped-1-900000")
	if restored := name("skipped-1-10000000900000"); original != again || original == restored {
		t.Errorf("two attempts write %s and %s, and a restored cluster %s", original, again, restored)
	}
}
