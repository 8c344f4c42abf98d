// Package jsontree renders JSON as HTML that folds without scripts.
package jsontree

import (
	"bytes"
	"encoding/json"
	"html/template"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	// maxValues and maxDepth limit the markup. Larger documents are shown as text.
	maxValues = 3000
	maxDepth  = 24
	// inlineBytes is the maximum size of a nested list or object that stays on one line.
	inlineBytes = 48
	// openDepth and openMembers say which lists and objects start unfolded.
	openDepth   = 2
	openMembers = 30
)

// Render returns the markup of a document, or "" if it is invalid or too large. Names, strings and
// numbers keep their order and spelling.
func Render(doc string) template.HTML {
	if !json.Valid([]byte(doc)) {
		return ""
	}
	r := renderer{left: maxValues}
	if !r.value("", gjson.Parse(strings.TrimSpace(doc)), "", 0) {
		return ""
	}
	return template.HTML(r.out.String()) // every piece of the document went through span
}

type renderer struct {
	out  strings.Builder
	left int
}

func span(class, text string) string {
	return `<span class="` + class + `">` + template.HTMLEscapeString(text) + `</span>`
}

// value writes a value between the markup of its name and its comma, unless it is beyond the
// limits.
func (r *renderer) value(name string, v gjson.Result, comma string, depth int) bool {
	r.left--
	if r.left < 0 || depth > maxDepth {
		return false
	}
	var names, members []gjson.Result
	if v.Type == gjson.JSON {
		v.ForEach(func(name, member gjson.Result) bool {
			names, members = append(names, name), append(members, member)
			return true
		})
	}
	if len(members) == 0 || (depth > 0 && len(v.Raw) <= inlineBytes) {
		var line bytes.Buffer
		_ = json.Compact(&line, []byte(v.Raw)) // it is valid
		class := map[gjson.Type]string{gjson.String: "string", gjson.JSON: "plain"}[v.Type]
		if class == "" {
			class = "literal"
		}
		r.out.WriteString("<div>" + name + span(class, line.String()) + comma + "</div>")
		return true
	}
	opening, closing := "[", "]"
	if v.IsObject() {
		opening, closing = "{", "}"
	}
	state := ""
	if depth == 0 || (depth < openDepth && len(members) <= openMembers) {
		state = " open"
	}
	r.out.WriteString("<details" + state + "><summary>" + name + opening + span("folded", " "+strconv.Itoa(len(members))+" … "+closing+comma) +
		`</summary><div class="members">`)
	for i, member := range members {
		name, comma := "", ","
		if v.IsObject() {
			name = span("name", names[i].Raw) + ": "
		}
		if i == len(members)-1 {
			comma = ""
		}
		if !r.value(name, member, comma, depth+1) {
			return false
		}
	}
	r.out.WriteString("</div><div>" + closing + comma + "</div></details>")
	return true
}
