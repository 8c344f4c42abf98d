package sdk

import (
	"strings"
	"testing"
)

func TestShapeOfValue(t *testing.T) {
	for doc, want := range map[string]string{
		`{"b":[1,2,"x",3.5,null,true],"a":{}}`: `{"a":{},"b":[int|string|float|…]}`,
		`[]`:                                   `[]`,
		`null`:                                 `null`,
		`{"a":`:                                ``,
		`[[[[[[[[1]]]]]]]]`:                    `[[[[[[…]]]]]]`,
		`{"a":{"a":{"a":{"a":{"a":{"a":{"a":1}}}}}}}`: `{"a":{"a":{"a":{"a":{"a":{"a":{…}}}}}}}`,
	} {
		if got := shapeOfValue([]byte(doc)); got != want {
			t.Errorf("%s is %s, want %s", doc, got, want)
		}
	}
	wide := `{"` + strings.Repeat("é", 1000) + `":1}`
	if got := shapeOfValue([]byte(wide)); len(got) > shapeText+3 || (!strings.HasSuffix(got, "é…") && !strings.HasSuffix(got, `"é…`)) {
		t.Errorf("a long one is %d bytes, %s", len(got), got)
	}
}
