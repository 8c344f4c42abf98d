package jsontree

import (
	"bytes"
	"encoding/json"
	"html"
	"regexp"
	"strings"
	"testing"
)

var markup = regexp.MustCompile(`<span class="folded">[^<]*</span>|</?(span|div|details|summary)( class="\w+"| open)?>`)

// Without our own tags, the markup is the document again: nothing is lost, and no text is a tag.
func FuzzRender(f *testing.F) {
	long := strings.Repeat("x", inlineBytes)
	for _, doc := range []string{
		`1`, ` "a" `, `{}`, `[ ]`, `{"b":1e400,"a":12345678901234567890,"a":null}`, `{"<img>":"</span><script>\u003c&amp;"}`,
		`[[1, 2],{"k":{"l":["` + long + `",true]}}]`,
	} {
		f.Add(doc)
	}
	f.Fuzz(func(t *testing.T, doc string) {
		var want, got bytes.Buffer
		page := string(Render(doc))
		if json.Compact(&want, []byte(doc)) != nil || (page == "" && strings.Count(doc, "[")+strings.Count(doc, "{")+strings.Count(doc, ",") >= maxDepth) {
			if page != "" {
				t.Fatalf("invalid %q is rendered", doc)
			}
			return
		}
		text := markup.ReplaceAllString(page, "")
		if err := json.Compact(&got, []byte(html.UnescapeString(text))); err != nil || strings.ContainsAny(text, "<>") || got.String() != want.String() {
			t.Fatalf("%q is rendered as %q: %v", doc, page, err)
		}
	})
}

func TestRender_LeavesLargeDocumentsToTheCaller(t *testing.T) {
	for _, doc := range []string{"[" + strings.Repeat("1,", maxValues) + "1]", strings.Repeat("[", 100) + strings.Repeat("]", 100)} {
		if Render(doc) != "" {
			t.Errorf("%.20s… is rendered", doc)
		}
	}
}
