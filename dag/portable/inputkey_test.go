package portable

import (
	"encoding/json"
	"math"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestCanonical pins the canonical form, on which the stored keys of existing jobs depend.
func TestCanonical(t *testing.T) {
	for want, spelled := range map[string][]string{
		`{"a":1,"b":"x\u0026y"}`: {`{"a":1,"b":"x&y"}`, `{"b":"x\u0026y","a":1}`, " {\n\"a\" : 1.0,\t\"b\":\"\\u0078&y\"} ", `{"a":2,"a":1,"b":"x&y"}`},
		`20`:                     {`20`, `20.0`, `2e1`, `2E+1`, `200e-1`, `0.2e2`, `20.000e00`},
		`-0.5`:                   {`-0.5`, `-5e-1`, `-0.50`},
		`0`:                      {`0`, `-0`, `0.0`, `0e99999999999999999999`, `-0.0e5`},
		`0.000001`:               {`1e-6`, `0.000001`},
		`1.2e-7`:                 {`12e-8`, `0.00000012`},
		`100000000000000000000`:  {`1e20`, `100000000000000000000.0`},
		`1e+21`:                  {`1e21`, `1000000000000000000000`},
		`9007199254740993`:       {`9007199254740993`, `9007199254740993.0`, `9.007199254740993e15`},
		`12.34`:                  {`12.34`, `1234e-2`, `12.340`},
		`"é\"\\\b\f\n\r\t\u0001\u003c\u2028` + "\x7f/\"": {`"\u00e9\u0022\\\u0008\u000c\u000a\u000d\u0009\u0001<\u2028\u007f\/"`},
		`[null,true,false,[],{}]`:                        {`[ null , true,false,[ ],{ } ]`},
	} {
		for _, doc := range spelled {
			if got, err := canonical([]byte(doc)); err != nil || string(got) != want {
				t.Errorf("%s is %s, %v, want %s", doc, got, err, want)
			}
		}
	}
	if InputKeyOfValue([]byte(`{"a":1e999999999999999999999}`)) == InputKeyOfValue([]byte(`{"a":2e999999999999999999999}`)) {
		t.Error("two numbers beyond all bounds have one key")
	}
	for _, doc := range []string{``, `{`, `1 2`, `{"a":1,}`} {
		if got := InputKeyOfValue([]byte(doc)); got != "" {
			t.Errorf("%s has the key %s", doc, got)
		}
	}
}

// TestCanonical_IsWhatEncodingJSONWrites ensures that most inputs still match older jobs, whose
// keys were computed from the exact bytes.
func TestCanonical_IsWhatEncodingJSONWrites(t *testing.T) {
	check := func(v any) {
		doc, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := canonical(doc); err != nil || string(got) != string(doc) {
			t.Errorf("%s is %s, %v", doc, got, err)
		}
	}
	r := testrun.Rand(t)
	for range 20_000 {
		if f := math.Float64frombits(r.Uint64()); !math.IsNaN(f) && !math.IsInf(f, 0) {
			check(f)
		}
		check(math.Round(r.ExpFloat64()*1e6) / 1000)
		check(map[string]any{string([]rune{rune(r.IntN(0x3000))}): r.Int64(), "a": r.Uint64()})
	}
}

func BenchmarkOfValue(b *testing.B) {
	doc := []byte(`{"to":"someone@example.org","size":42,"items":[1,2,3,4.5,{"name":"x","tags":["a","b"]}],"subject":"hello & goodbye"}`)
	for b.Loop() {
		InputKeyOfValue(doc)
	}
}
