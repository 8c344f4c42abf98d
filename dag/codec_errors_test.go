package dag_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

// mistakesIn returns a document with each name and value replaced by others, and with each byte
// replaced or made the last one.
func mistakesIn(doc string) (all []string) {
	values := []string{
		`null`, `true`, `"x"`, `0`, `-0`, `-1`, `256`, `1500.5`, `1e2`, `18446744073709551616`, `[]`, `[1]`, `[null,{}]`, `{}`, `{"x":1}`,
		`"\ud800"`, "\"\xff<\u2028\U0001fa89\"",
	}
	for _, at := range regexp.MustCompile(`"\w+":`).FindAllStringIndex(doc, -1) {
		name := doc[at[0]:at[1]]
		var old json.RawMessage
		_ = json.NewDecoder(strings.NewReader(doc[at[1]:])).Decode(&old)
		for _, value := range values {
			all = append(all, doc[:at[1]]+value+doc[at[1]+len(old):])
		}
		for _, other := range []string{`"x":`, `"":`, `"\u0056":`, strings.ToUpper(name), strings.NewReplacer("_", "", "s", "ſ").Replace(name), name + "null," + name} {
			all = append(all, doc[:at[0]]+other+doc[at[1]:])
		}
	}
	for i := range len(doc) {
		all = append(all, doc[:i])
		for _, c := range []string{"\x00", "\xe9", "'", "-", `"`} {
			all = append(all, doc[:i]+c+doc[i+1:])
		}
	}
	return append(append(all, values...), doc+"x", strings.Repeat("[", 10_001))
}

// The hash is that of release 0.4, built with Go 1.26. Jobs store these results.
func TestDecode_ResultsDoNotDependOnTheGoRelease(t *testing.T) {
	const options = `{"queue":"q","priority":1,"timeout_ms":10,"retry":{"max_attempts":2,"jitter_percent":-1,"permanent_on":["E"]},` +
		`"partition_by":"/k","partition_as":{"path":[{"exact":false,"default":1}]}}`
	const graph = `{"v":1,"name":"w","steps":[{"name":"a","kind":"task","task":"t","input":{"op":"const","value":[-1.5e+3,null,"\u00e9\n"]},` +
		`"when":[{"of":{"op":"pick","of":{"op":"input"},"at":"/k"},"is":[true]}],"undo":{"task":"u"},"options":` + options + `}],` +
		`"output":{"op":"step","step":"a"}}`
	if _, err := dag.Decode([]byte(graph)); err != nil {
		t.Fatal(err)
	}
	// With GOEXPERIMENT=nojsonv2, the library has the texts of Go 1.26, and the test names one that differs.
	hasOldJSON := reflect.TypeFor[json.RawMessage]().Name() == "RawMessage"
	results := sha256.New()
	record := func(doc string, err error) {
		fmt.Fprintln(results, err)
		for cause := err; cause != nil && hasOldJSON; cause = errors.Unwrap(cause) {
			if !strings.HasSuffix(err.Error(), cause.Error()) {
				t.Fatalf("%.600q\n got %v\nwant %v", doc, err, cause)
			}
		}
	}
	for _, doc := range mistakesIn(graph) {
		g, err := dag.Decode([]byte(doc))
		if record(doc, err); err == nil {
			results.Write(dag.Encode(g))
		}
		record(doc, dag.Version4Error([]byte(doc)))
	}
	for _, doc := range mistakesIn(options) {
		o, err := dag.ParseDefaults([]byte(doc))
		record(doc, err)
		results.Write(dag.EncodeDefaults(o))
	}
	if got, want := fmt.Sprintf("%.8x", results.Sum(nil)), "0543cc3caacb2bf1"; got != want {
		t.Errorf("the results have the hash %s, want %s", got, want)
	}
}
