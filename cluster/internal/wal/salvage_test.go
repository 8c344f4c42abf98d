package wal

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// salvagedTerms returns the terms of the entries after an index, up to the first damage.
func salvagedTerms(t *testing.T, fs vfs.FS, after uint64) (terms []uint64, damage error) {
	l, damage := Salvage(fs, "log", after)
	defer func() { do(t, l.Close()) }()
	for index := after + 1; index <= l.last(); index++ {
		var e raft.Log
		if err := l.GetLog(index, &e); err != nil {
			return terms, err
		}
		terms = append(terms, e.Term)
	}
	return terms, damage
}

func TestSalvage_IgnoresEarlierDamageAndReportsEveryLoss(t *testing.T) {
	const after = 8
	fs := fresh(t)
	l := open(t, fs, Options{SegmentBytes: 500})
	for from := uint64(1); from < 15; from += 3 {
		do(t, l.StoreLogs(entries(from, from+2, 1)))
	}
	do(t, l.DeleteRange(12, 15), l.StoreLogs(entries(12, 13, 2)), l.StoreLogs(entries(14, 16, 2)))
	want := []uint64{1, 1, 1, 2, 2, 2, 2, 2}
	needed := position{l.locations[after].in.number, l.locations[after].at}
	segments := l.segments
	do(t, l.Close())

	check := func(what string, at position, harmless bool) {
		t.Helper()
		got, damage := salvagedTerms(t, fs, after)
		if (damage == nil && !slices.Equal(got, want)) || (damage != nil && harmless) {
			t.Fatalf("%s at %v: terms %v, damage %v", what, at, got, damage)
		}
		if at.segment > needed.segment && len(got) < 3 {
			t.Fatalf("%s at %v: of the intact entries before it, only %v are left", what, at, got)
		}
	}
	for _, s := range segments {
		path := "log/" + s.name
		file, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		do(t, err)
		flip := func(at int64) {
			b, err := readPart(file, at, 1)
			do(t, err)
			_, err = file.WriteAt([]byte{b[0] ^ 1}, at)
			do(t, err)
		}
		for at := range s.end {
			p := position{s.number, at}
			flip(at)
			check("a flipped bit", p, p.before(needed))
			flip(at)
		}
		do(t, file.Close(), fs.Rename(path, "away"))
		check("a missing segment", position{s.number, 0}, s.number < needed.segment)
		do(t, fs.Rename("away", path))
	}
}
