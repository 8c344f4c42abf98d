package api

import (
	"bytes"
	"encoding/json"
	"runtime"
	"strings"

	"github.com/tidwall/gjson"
)

// nestingMax is how deep encoding/json lets a document be nested.
const nestingMax = 10_000

// longDocument is from what size on others get the processor after one has been read: a call may bring megabytes of them, and whoever submits one
// small job would wait for all.
const longDocument = 4 << 10

// validJSON is json.Valid, several times as fast: it reads every input and every result on its way into the log. gjson does not count how deep a
// document is, and one with so few brackets cannot be too deep.
func validJSON(doc []byte) (valid bool) {
	if len(doc) <= nestingMax || bytes.Count(doc, []byte{'['})+bytes.Count(doc, []byte{'{'}) <= nestingMax {
		valid = gjson.ValidBytes(doc)
	} else {
		valid = json.Valid(doc)
	}
	if len(doc) >= longDocument {
		runtime.Gosched()
	}
	return valid
}

// invalidJSON explains why a document failed validation. A well-formed one fails if it is too deep.
func invalidJSON(what string, doc []byte) error {
	if err := json.Unmarshal(doc, new(json.RawMessage)); err != nil && strings.Contains(err.Error(), "exceeded max depth") {
		return invalid("%s is nested too deeply; the maximum is %d levels", what, nestingMax)
	}
	return invalid("%s is not valid JSON: encode it with encoding/json", what)
}
