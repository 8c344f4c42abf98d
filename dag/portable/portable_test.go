package portable_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"unicode"

	"github.com/fanfold/fanfold/dag/portable"
)

// hasOldJSON reports whether encoding/json is that of Go 1.26. If a hash of JSON differs, run the test
// with GOEXPERIMENT=nojsonv2 to see which value has changed.
var hasOldJSON = reflect.TypeFor[json.RawMessage]().Name() == "RawMessage"

// checkHash compares results with those that the standard library of Go 1.26 gave.
func checkHash(t *testing.T, results []byte, want string) {
	t.Helper()
	if got := fmt.Sprintf("%.8x", sha256.Sum256(results)); got != want {
		t.Errorf("the results have the hash %s, and those of Go 1.26 have %s", got, want)
	}
}

func TestSprintf_QuotesEveryCharacterAsUnicode15(t *testing.T) {
	var all []rune
	for r := range unicode.MaxRune + 1 {
		all = append(all, r)
	}
	got := portable.Sprintf("%q", string(all))
	checkHash(t, []byte(got), "816110a5962bd630")
}

func TestErrorf_ChangesOnlyQuoting(t *testing.T) {
	type name string
	const harp = "\U0001fa89" // added in Unicode 16
	err := portable.Errorf("%.2q %q %q %s %d: %w", "é"+harp+"x", []byte(harp+"\xff"), name(harp), harp, 7, io.EOF)
	if want := `"é\U0001fa89" "\U0001fa89\xff" "\U0001fa89" ` + harp + " 7: EOF"; err.Error() != want || !errors.Is(err, io.EOF) {
		t.Errorf("got %s, want %s", err, want)
	}
}

func TestEqualFold_HasTheCasesOfUnicode15(t *testing.T) {
	var pairs []byte
	for r := range unicode.MaxRune + 1 {
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			if portable.EqualFold("K"+string(r), "\u212a"+string(other)) {
				pairs = fmt.Appendln(pairs, r, other)
			}
		}
	}
	checkHash(t, pairs, "2ada00649e21d3f6")
}

type Inner struct {
	Text string `json:"text,omitempty"`
	N    int8   `json:"n,omitempty"`
}

type negative struct{ N int }

func (n negative) IsZero() bool { return n.N <= 0 }

type outer struct {
	Name string
	*Inner
	List     []string        `json:"list"`
	Some     []uint64        `json:"some,omitempty"`
	Zero     Inner           `json:"zero,omitzero"`
	Own      negative        `json:"own,omitzero"`
	Pointer  *Inner          `json:"pointer,omitempty"`
	Flag     bool            `json:"flag,omitempty"`
	Raw      json.RawMessage `json:"raw"`
	Optional json.RawMessage `json:"optional,omitempty"`
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.Uint64()%uint64(len(all))] }

func randomOuter(r *rand.Rand) outer {
	text := func(more ...string) (s string) {
		for range r.Uint64() % 6 {
			s += oneOf(r, append(more, "a", " ", "<", ">", "&", "é", "\x7f", "\xff", "\xe2", "\xe2\x80", "\ufffd", "\u2028", "\u2029", "\U0001fa89")...)
		}
		return s
	}
	anyText := func() string { return text(`"`, `\`, "\x00", "\b\f\n\r\t\v\x1f") }
	raw := func() json.RawMessage {
		return oneOf(r, nil, []byte(` { "k" :`+"\t\r\n"+`[1.0E1, "`+text(`\"`, `\\`, `\ud800`, `\/`)+`" ] } `))
	}
	inner := func() *Inner { return &Inner{anyText(), oneOf[int8](r, 0, -128)} }
	return outer{
		anyText(), oneOf(r, nil, inner()), oneOf(r, nil, []string{}, []string{anyText(), ""}), oneOf(r, nil, []uint64{}, []uint64{1 << 63}),
		*inner(), negative{oneOf(r, -1, 0, 1)}, oneOf(r, nil, inner()), oneOf(r, false, true), raw(), raw(),
	}
}

func TestMarshal_WritesTheBytesOfGo126(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	values := []outer{{Raw: []byte(strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000))}}
	for range 2000 {
		values = append(values, randomOuter(r))
	}
	var all []byte
	for _, v := range values {
		for i, marshal := range []func(any) ([]byte, error){portable.Marshal, portable.MarshalVerbatim} {
			got, err := marshal(v)
			var want bytes.Buffer
			library := json.NewEncoder(&want)
			library.SetEscapeHTML(i == 0)
			if err != nil || (hasOldJSON && (library.Encode(v) != nil || string(got)+"\n" != want.String())) {
				t.Fatalf(" got %q (%v)\nwant %q", got, err, &want)
			}
			all = append(all, got...)
		}
	}
	checkHash(t, all, "85527568991e7c9d")
}

func TestMarshal_RejectsWhatItCannotWrite(t *testing.T) {
	for _, v := range []any{nil, 1.5, map[string]int{}, outer{Raw: []byte("{")}} {
		if got, err := portable.Marshal(v); err == nil {
			t.Errorf("%v gives %s", v, got)
		}
	}
}
