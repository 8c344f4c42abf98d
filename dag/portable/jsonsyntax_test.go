package portable

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestCheck_ReportsPositionAndContext(t *testing.T) {
	for doc, want := range map[string]string{
		"":            "1:1: unexpected end of JSON input",
		"[1,\n tru":   "2:4: unexpected end of JSON input",
		`{"ü":1,“a”}`: "1:8: invalid character '“' looking for beginning of object key string",
		`{"a" 1}`:     "1:6: invalid character '1' after object key",
		`[01]`:        "1:3: invalid character '1' after array element",
		`[1,]`:        "1:4: invalid character ']' looking for beginning of value",
		`[1.e3]`:      "1:4: invalid character 'e' after decimal point in numeric literal",
		`nil`:         "1:2: invalid character 'i' in literal null (expecting 'u')",
		`"C:\users"`:  `1:6: invalid character 's' in \u hexadecimal character escape`,
		"\"a\nb\"":    `1:3: invalid character '\n' in string literal`,
		"1\r\n2":      "2:1: invalid character '2' after top-level value",

		strings.Repeat("[", maxJSONDepth+1): "1:10001: invalid character '[' exceeded max depth",
	} {
		err := CheckJSON([]byte(doc))
		if err == nil {
			t.Fatalf("%.20q is accepted", doc)
		}
		line, column := Position([]byte(doc), err.Offset)
		if got := fmt.Sprintf("%d:%d: %v", line, column, err); got != want {
			t.Errorf("%.20q: got %s, want %s", doc, got, want)
		}
	}
}

func TestCheck_AcceptsWhatEncodingJSONAccepts(t *testing.T) {
	compare := func(doc string) {
		if err := CheckJSON([]byte(doc)); (err == nil) != json.Valid([]byte(doc)) {
			t.Errorf("%.100q: got %v, unlike json.Valid", doc, err)
		}
	}
	const doc = ` {"a": [-0.5e+10, 12E3, true, false, null, [ ], {}], "\u00fc\n" : "ü"} `
	for i := range len(doc) {
		compare(doc[:i])
		compare(doc[:i] + doc[i+1:])
		for c := range 256 {
			compare(doc[:i] + string([]byte{byte(c)}) + doc[i:])
			compare(doc[:i] + string([]byte{byte(c)}) + doc[i+1:])
		}
	}
	for _, depth := range []int{maxJSONDepth, maxJSONDepth + 1} {
		compare(strings.Repeat("[", depth) + strings.Repeat("]", depth))
	}
}
