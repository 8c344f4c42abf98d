package format

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"testing"
)

type Base struct{ Extra, S string }

type record struct {
	*Base
	S    string
	I    int16 `json:",omitempty"`
	U    *uint32
	F    float64 `json:",omitempty"`
	B    bool    `json:",omitempty"`
	L    []record
	M    map[int]string
	A    any
	Raw  json.RawMessage
	Data []byte
	IP   netip.Addr
}

const sample = `{"Extra":"e", "s":"a\n\u00e9\ud83d\ude00\ud800 é long enough","I":-12,"U":7,"F":1.5e-3,"B":true,"L":[{"I":1},{"L":[]}],` +
	`"M":{"1":"x"},"A":{"k":[1,null,false,"\\"]},"Raw":[ 1 ],"Data":"AQI=","IP":"10.0.0.1","skipped":{"x":[0.1,"\"",{}]}}`

// TestJSON_AgreesWithTheStandardLibrary damages a document at random.
func TestJSON_AgreesWithTheStandardLibrary(t *testing.T) {
	const alphabet = "{}[]\",:\\ 019-.en\x01"
	random, accepted := rand.New(rand.NewPCG(1, 2)), 0
	for range 20_000 {
		doc := []byte(sample)
		for range random.IntN(3) {
			if i := random.IntN(len(doc) - 1); doc[i] < 0x80 && doc[i+1] < 0x80 && random.IntN(2) == 0 {
				doc = append(doc[:i], doc[i+1:]...)
			} else if doc[i] < 0x80 {
				doc[i] = alphabet[random.IntN(len(alphabet))]
			}
		}
		var got, want record
		err, wantErr := new(Decoder).JSON(doc, &got), json.Unmarshal(doc, &want)
		if mismatch, ok := wantErr.(*json.UnmarshalTypeError); ok && err == nil && len(mismatch.Value) > len("number") {
			continue // a whole number with a point or an exponent
		}
		if (err == nil) != (wantErr == nil) || (err == nil && !reflect.DeepEqual(got, want)) {
			t.Fatalf("%s\ngot  %+v, %v\nwant %+v, %v", doc, got, err, want, wantErr)
		}
		if err == nil {
			accepted++
		}
	}
	if accepted < 1000 {
		t.Errorf("only %d documents were valid", accepted)
	}
}

func TestJSON_ChangesNoValueSilently(t *testing.T) {
	for doc, want := range map[string]string{
		`{"A":9007199254740993}`: "9007199254740993 0 <nil>",
		`{"A":NaN,"I":5.0}`:      "NaN 5 <nil>",
		`{"I":1,"i":2}`:          "<nil> 1 <nil>",
		`{"I":32768}`:            `<nil> 0 column I: "32768" is out of range for int16`,
		"{\"S\":\"\xfc\"}": `<nil> 0 column S: "\xfc" is not valid UTF-8: set ReadOptions.Encoding, ` +
			"such as to windows-1252; it applies to every file of a source, so use one source for each encoding",
	} {
		var r record
		err := new(Decoder).JSON([]byte(doc), &r)
		if got := fmt.Sprintf("%v %v %v", r.A, r.I, err); got != want {
			t.Errorf("%s: got %s, want %s", doc, got, want)
		}
	}
}
