package jsontree

import (
	"bytes"
	"encoding/json"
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
	tokens := json.NewDecoder(strings.NewReader(doc))
	tokens.UseNumber() // a number out of range must not end the scan
	for depth := 0; depth <= maxDepth; {
		token, err := tokens.Token()
		if err != nil {
			return false
		}
		switch token {
		case json.Delim('['), json.Delim('{'):
			depth++
		case json.Delim(']'), json.Delim('}'):
			depth--
		}
	}
	return true
}
