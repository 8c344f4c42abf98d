package dashboard

import (
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
)

func TestSearchBox_ReadsWordsAndExactConditions(t *testing.T) {
	for _, c := range []struct{ text, filter, words string }{
		{text: `input.email=ann@example.com`, filter: `input field "email=ann@example.com"`},
		{text: `input.name = Ann Lee tenant = "acme"`, filter: `input field "name=Ann Lee", attribute "tenant=acme"`},
		{text: `tenant= acme`, filter: `attribute "tenant=acme"`},
		{text: `input=4711`, filter: `input field ".=4711"`},
		{text: `input.name=Ann Lee tenant=acme`, filter: `input field "name=Ann Lee", attribute "tenant=acme"`},
		{text: `input.note="a b=c" late`, filter: `input field "note=a b=c"`, words: "late"},
		{text: `refund "late fee" "a=b"`, filter: "all jobs", words: "refund|late fee|a=b"},
	} {
		q, err := filter{Query: c.text}.request()
		if err != nil || bulk.Describe(q) != c.filter || strings.Join(q.GetWords(), "|") != c.words {
			t.Errorf("%s: %v, %v", c.text, q, err)
		}
	}
	for _, text := range []string{`input.email=`, `input.email=""`, `tenant=`, `input.a=1 input.a=2`} {
		if q, err := (filter{Query: text}).request(); err == nil {
			t.Errorf("%s is accepted: %v", text, q)
		}
	}
}

func TestSearchBox_AnOlderAddressKeepsItsMeaning(t *testing.T) {
	f := filter{Text: "input.email=ann"}
	q, _ := f.request()
	if box := boxOf(f); bulk.Describe(q) != `attribute "input.email=ann"` || box.Text != "" || box.OlderText != f.Text {
		t.Errorf("%v, %+v", q, box)
	}
}

func TestSearchBox_WordsOnlyList(t *testing.T) {
	_, at := serve(t)
	if _, body := get(t, at+"jobs?q=ann"); !strings.Contains(body, id) || strings.Contains(body, "All matching jobs") {
		t.Error(body)
	}
	if status, _ := get(t, at+"bulk?do=cancel&q=ann"); status != http.StatusNotFound {
		t.Errorf("a cancellation by words is offered: %d", status)
	}
}

func TestSearchBox_LimitsABulkAction(t *testing.T) {
	n, at := serve(t)
	const query = "q=input.email%3Dann"
	_, confirmation := get(t, at+"bulk?do=cancel&"+query)
	_, confirmation, _ = strings.Cut(confirmation, "6 jobs will be")
	form := url.Values{}
	for _, field := range formField.FindAllStringSubmatch(confirmation, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	form.Del("token")
	submit(t, at, "jobs?"+query, form)
	if form.Get("do") != "jobs.all" || len(n.done) == 0 || n.done[0] != `CANCEL: input field "email=ann"` {
		t.Errorf("the form %v has done %q", form, n.done)
	}
}
