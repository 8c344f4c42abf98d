package textformat

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRow_ShortcutsAgreeWithTheGeneralParser(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{`"`, `"`, ",", ",", "\n", "\r", " ", "\t", "a", `"a,b"`, `,"`, "\"\n"}
	for range 20_000 {
		var data []byte
		for range random.IntN(30) {
			data = append(data, pieces[random.IntN(len(pieces))]...)
		}
		d := dialect{delimiter: ",,\t "[random.IntN(4)], quotes: true}
		starts := []int{0}
		for at := 0; at < len(data); {
			fast, general := row{dialect: d}, row{dialect: d, bounds: []int32{-1}}
			size := general.parseCells(data[at:], true)
			same := fast.parse(data[at:], true) == size && slices.Equal(fast.bounds, general.bounds)
			if len(fast.quoted) == 0 {
				fast.quoted = make([]bool, fast.cells())
			}
			if !same || fast.stray != general.stray || !slices.Equal(fast.quoted, general.quoted) {
				t.Fatalf("%q: got %+v, want %+v", data[at:], fast, general)
			}
			at += size
			starts = append(starts, at)
		}
		buffered := data[:random.IntN(len(data)+1)]
		if size := d.wholeRows(buffered); !slices.Contains(starts, size) {
			t.Fatalf("%q is cut at %d, but the rows of %q begin at %v", buffered, size, data, starts)
		}
	}
}
