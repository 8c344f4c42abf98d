package jsontree

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"strings"
)

// Indent returns a document as indented text, or "" if it is invalid. One that is nested deeper
// than maxDepth stays as it is, because the indentation grows with the square of the depth.
func Indent(doc string) string {
	if isTooDeep(doc) {
		return doc
	}
	var text bytes.Buffer
	_ = json.Indent(&text, []byte(doc), "", "  ") // writes nothing on error
	return text.String()
}

func isTooDeep(doc string) bool {
	tokens := jsontext.NewDecoder(strings.NewReader(doc), json.DefaultOptionsV1())
	for tokens.StackDepth() <= maxDepth {
		if _, err := tokens.ReadToken(); err != nil {
			return false
		}
	}
	return true
}
