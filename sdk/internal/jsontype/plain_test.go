package jsontype

import (
	"encoding/json"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/dag/portable"
)

type (
	hue  string
	part struct {
		ID    int64
		Shade hue `json:"shade,omitempty"`
	}
	everything struct {
		part
		B      bool
		I      int8
		U      uint16
		Big    uint64
		F      float32
		D      float64
		S      string `json:"s"`
		K      string `json:"k"`
		Lower  string `json:"é"`
		Hidden string `json:"-"`
		Wait   time.Duration
		At     time.Time
		P      **int
		List   []part
		Grid   [][]*float64
		Map    map[hue][]string
	}
	tree struct{ Children []tree }

	wrapped   struct{ part }
	leftSide  struct{ wrapped }
	rightSide struct{ wrapped }
	diamond   struct {
		leftSide
		rightSide
	}
)

var plainTypes = []reflect.Type{
	reflect.TypeFor[everything](), reflect.TypeFor[*everything](), reflect.TypeFor[[]everything](), reflect.TypeFor[map[string]*part](),
	reflect.TypeFor[string](), reflect.TypeFor[int](), reflect.TypeFor[[]float32](), reflect.TypeFor[struct{}](), reflect.TypeFor[*time.Time](),
}

const fullDocument = `{"ID":-9223372036854775808,"shade":"red","B":true,"I":-128,"U":65535,"Big":18446744073709551615,"F":0.1,` +
	`"D":-1.5e-7,"s":"a longer text, in which é is plain","k":"line\nbreak \ud83d\ude00","é":"","Wait":5,"At":"2026-01-02T03:04:05.6+01:00",` +
	`"P":7,"List":[{"ID":1},{},null],"Grid":[[1,null],[],null],"Map":{"a":["x"],"b":[],"c":null},"other":{"a":[1,"\"",{"b":false}]}}`

// agrees fails the test if decodePlain accepts a document that encoding/json reads differently.
func agrees(t *testing.T, typ reflect.Type, doc string) (accepted bool) {
	t.Helper()
	got, want := reflect.New(typ), reflect.New(typ)
	if !decodePlain([]byte(doc), got.Interface()) {
		if !got.Elem().IsZero() {
			t.Fatalf("%s, %q: gave up and left %+v", typ, doc, got.Elem())
		}
		return false
	}
	err := json.Unmarshal([]byte(doc), want.Interface())
	a, _ := json.Marshal(got.Interface()) // which tells -0 from 0
	b, _ := json.Marshal(want.Interface())
	if err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) || string(a) != string(b) {
		t.Fatalf("%s, %q:\n got %s\nwant %s, %v", typ, doc, a, b, err)
	}
	return true
}

func TestDecodePlain_AgreesWithEncodingJSON(t *testing.T) {
	documents := []string{
		fullDocument, " " + fullDocument + "\n", "[" + fullDocument + " , {}]", `{"a":{"ID":1},"a":{"shade":"x"},"b":null}`,
		`"0123456789abcdefghij"`, `120`, `[1e3,16777217,-0]`, `{"x":[[]]}`, `"2026-01-02T03:04:05Z"`,
	}
	pieces := strings.Fields(`{ } [ ] , : " \ \" \u00e9 \ud800 \x null true false 0 00 1 - -0 . .5 e E+ e400 128 25000000000000000000 3.4e39 ` +
		`1.00000005960464477539062500001 "ID": "id":2, "S":"x", "\u212a":"kelvin", "É":"x", "\u0073":"escaped", "List":[{"shade":"x"}], "B":null, "Hidden":"x",`)
	pieces = append(pieces, " ", "\n", "\x00", "\x1f", "\x7f", "\xff", "\xc3", "é", "\ufeff")
	r := rand.New(rand.NewPCG(1, 2))
	for i, typ := range plainTypes {
		if !agrees(t, typ, documents[i]) {
			t.Errorf("%s: gave up on %s", typ, documents[i])
		}
		accepted := 0
		for range 8000 {
			doc := documents[i]
			for range 1 + r.IntN(2) {
				at := r.IntN(len(doc) + 1)
				if comma := strings.IndexByte(doc[at:], ','); comma >= 0 && r.IntN(3) == 0 {
					at += comma + 1
				}
				doc = doc[:at] + pieces[r.IntN(len(pieces))] + doc[min(at+r.IntN(3)*r.IntN(2), len(doc)):]
			}
			if agrees(t, typ, doc) {
				accepted++
			}
		}
		if accepted < 20 {
			t.Errorf("%s: only %d changed documents were compared", typ, accepted)
		}
	}
}

func FuzzDecodePlain(f *testing.F) {
	f.Add(fullDocument)
	f.Fuzz(func(t *testing.T, doc string) {
		for _, typ := range plainTypes {
			agrees(t, typ, doc)
		}
	})
}

func TestDecodePlain_LeavesOtherTypesAndUsedValuesToEncodingJSON(t *testing.T) {
	for _, into := range []any{
		new(any), new([]byte), new([2]int), new(json.Number), new(json.RawMessage), new(netip.Addr), new(map[int]int), new(tree), new(diamond),
		new(struct{ *part }), new(struct{ time.Time }), new([]struct{ A netip.Addr }), &part{ID: 1}, (*int)(nil), 1, nil,
		new(struct {
			N int `json:",string"`
		}),
	} {
		if decodePlain([]byte("null"), into) {
			t.Errorf("%T was decoded", into)
		}
	}
}

func TestMarshal_WritesAStringAsGo126Does(t *testing.T) {
	specials := []string{"", "é", "\u2028", "\u2029", "€", "\ufffd"}
	for c := range 256 {
		specials = append(specials, string([]byte{byte(c)}))
	}
	for _, special := range specials {
		for at := range 12 {
			text := strings.Repeat("a", at) + special + strings.Repeat("b", 11-at)
			got, _ := Marshal(reflect.TypeFor[string](), text)
			if want, _ := portable.Marshal(text); string(got) != string(want) {
				t.Fatalf("%q: got %s, want %s", text, got, want)
			}
		}
	}
}
