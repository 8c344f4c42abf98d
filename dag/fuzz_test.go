package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzDecode checks that every accepted graph survives a round trip, is in topological order, and
// has a text form that parses.
func FuzzDecode(f *testing.F) {
	var seeds [][]byte
	for _, text := range []string{
		"wc: plan:task:wc.plan count:map merge:fold:leaf:merge\nplan < count < merge, plan << merge",
		"d: a:task b:map c:task d:task\na < b < d, a < c < d",
	} {
		g, err := Parse(text)
		if err != nil {
			f.Fatal(err)
		}
		seeds = append(seeds, Encode(g))
	}
	seeds = append(seeds, []byte(`{"v":1,"name":"w","steps":[{"name":"a","kind":"map","task":"t",`+
		`"input":{"op":"chunk","n":2,"of":{"op":"const","value":[ "<" ]}},"options":{"priority":3,"retry":{"jitter_percent":-1}}}],`+
		`"output":{"op":"object","fields":[{"name":"&","of":{"op":"input"}}]}}`))
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, data []byte) {
		g, err := Decode(data)
		if err != nil {
			return
		}
		encoded := Encode(g)
		again, err := Decode(encoded)
		if err != nil {
			t.Fatalf("%s is refused after encoding: %v", encoded, err)
		}
		if !bytes.Equal(Encode(again), encoded) {
			t.Fatalf("%s encodes to %s", encoded, Encode(again))
		}
		edges := 0
		for id := range StepID(g.Len()) {
			for _, d := range g.Dependencies(id) {
				if edges++; d >= id {
					t.Fatalf("step %d comes before %d, which it needs", id, d)
				}
			}
			edges -= len(g.Dependents(id))
			if found, ok := g.Lookup(g.Step(id).Name); !ok || found != id {
				t.Fatalf("lookup of step %d: %d %v", id, found, ok)
			}
		}
		if edges != 0 {
			t.Fatalf("%d more dependencies than dependents", edges)
		}
		readBack(t, g)
	})
}

func readBack(t *testing.T, g *Graph) {
	parsed, err := Parse(g.String())
	if err != nil {
		t.Fatalf("%s is refused: %v", g, err)
	}
	if parsed.String() != g.String() {
		t.Fatalf("%s reads back as %s", g, parsed)
	}
}

// FuzzScan checks that Check accepts exactly what encoding/json accepts, for any window size, and
// that it reports the first byte that cannot be part of valid JSON.
func FuzzScan(f *testing.F) {
	seeds := testrun.FuzzSeeds(`{"a":[1,-2.5e+3,true,null],"\u00e9":"\n"}`, `[[],{},"",0]`, `[1,22,"a","b\\n",0,3.5,"c",4 ,5]`, `[1,2x,3]`,
		`[1,"a\x01",3]`, `[7,8`, ` 1 `, `[1,]`, `01`, `"\x"`, "\"\x01\"", "[1\x00]", ``, `-`)
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, doc []byte) {
		err := Check(Bytes(doc))
		if want := json.Valid(doc); (err == nil) != want {
			t.Fatalf("%q: %v, encoding/json says %v", doc, err, want)
		}
		small := newWindow(bytes.NewReader(doc))
		small.size, small.last = 1, 1
		_, smallErr := small.token()
		if smallErr == nil {
			smallErr = small.value(0)
		}
		if smallErr == nil {
			smallErr = small.end()
		}
		if (err == nil) != (smallErr == nil) || (err != nil && err.Error() != smallErr.Error()) {
			t.Fatalf("%q: %v in one window, %v in many", doc, err, smallErr)
		}
		var syntax *SyntaxError
		if err != nil && (!errors.As(err, &syntax) || syntax.Offset < 0 || syntax.Offset > int64(len(doc))) {
			t.Fatalf("%q: %v has no offset in the document", doc, err)
		}
		scanItems(t, doc)
		countItems(t, doc)
	})
}

// scanItems reads the document as a list, item by item with fresh Lists: the items are those of
// encoding/json, and the error comes at the latest with the end.
func scanItems(t *testing.T, doc []byte) {
	var want []json.RawMessage
	wantErr := json.Unmarshal(doc, &want)
	e := Input()
	for c, i := Cursor(nil), 0; ; i++ {
		l, err := NewList(&e, fixed{bytes.NewReader(doc)})
		if err != nil {
			t.Fatal(err)
		}
		item, next, ok, err := l.Next(c)
		switch {
		case (err != nil || !ok) && (err == nil) == (wantErr == nil):
			if err == nil && i != len(want) {
				t.Fatalf("%q: %d items, want %d", doc, i, len(want))
			}
			return
		case err != nil || !ok:
			t.Fatalf("%q: item %d: %v, encoding/json says %v", doc, i, err, wantErr)
		case wantErr == nil && string(item) != string(want[i]):
			t.Fatalf("%q: item %d is %s, want %s", doc, i, item, want[i])
		}
		c = next
	}
}

// countItems checks that a list has as many items as encoding/json finds, and that its error does
// not depend on the window size.
func countItems(t *testing.T, doc []byte) {
	var items []json.RawMessage
	wantErr := json.Unmarshal(doc, &items)
	whole := documentSource{window: newWindow(Bytes(doc)), depth: 1}
	n, err := whole.count()
	if (err == nil) != (wantErr == nil) || (err == nil && n != uint64(len(items))) {
		t.Fatalf("%q: counted %d (%v), encoding/json finds %d (%v)", doc, n, err, len(items), wantErr)
	}
	small := documentSource{window: newWindow(bytes.NewReader(doc)), depth: 1}
	small.window.size, small.window.last = 1, 1
	if m, smallErr := small.count(); m != n || (err != nil && err.Error() != smallErr.Error()) {
		t.Fatalf("%q: counted %d (%v) in one window, %d (%v) in many", doc, n, err, m, smallErr)
	}
}

func TestCheck_NestingIsBoundedAsInEncodingJSON(t *testing.T) {
	for n, want := range map[int]bool{maxNesting: true, maxNesting + 1: false} {
		doc := []byte(strings.Repeat("[", n) + strings.Repeat("]", n))
		if err := Check(Bytes(doc)); (err == nil) != want || json.Valid(doc) != want {
			t.Errorf("nesting of %d: %v, encoding/json says %v", n, err, json.Valid(doc))
		}
	}
}
