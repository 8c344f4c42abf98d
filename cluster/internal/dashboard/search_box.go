package dashboard

import (
	"fmt"
	"regexp"
	"strings"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The search box of the jobs page takes words, followed by conditions:
//
//	refund "late fee" input.customer.name=Ann Lee tenant=acme
//
// A condition is exact. It is on a field of the input if its name is "input" or begins with
// "input.", and otherwise on an attribute. Its value runs to the next condition, unless it is quoted.

var (
	searchToken     = regexp.MustCompile(`[^\s"=]+(\s+=\s*|=)"[^"]*"|[^\s"=]+\s+=\s*\S*|"[^"]*"|\S+`)
	searchCondition = regexp.MustCompile(`(?s)^([^\s"=]+)\s*=\s*(.*)$`)
)

type condition struct{ name, value string }

// search is the parsed text of the search box.
type search struct {
	words      []string
	conditions []condition
}

func parseSearch(text string) (s search) {
	valueAt := -1 // where the value of the last condition begins, unless it was quoted
	for _, span := range searchToken.FindAllStringIndex(text, -1) {
		token := text[span[0]:span[1]]
		switch pair := searchCondition.FindStringSubmatch(token); {
		case pair != nil:
			value := unquote(pair[2])
			s.conditions = append(s.conditions, condition{name: pair[1], value: value})
			valueAt = span[1] - len(value)
			if value != pair[2] {
				valueAt = -1
			}
		case valueAt >= 0:
			s.conditions[len(s.conditions)-1].value = strings.TrimSpace(text[valueAt:span[1]])
		default:
			s.words = append(s.words, unquote(token))
		}
	}
	return s
}

func unquote(text string) string {
	if len(text) >= 2 && text[0] == '"' && text[len(text)-1] == '"' {
		return text[1 : len(text)-1]
	}
	return text
}

// inputPath returns the path of a condition on the input.
func (c condition) inputPath() (path string, ok bool) {
	if c.name == "input" || c.name == "input." {
		return ".", true
	}
	return strings.CutPrefix(c.name, "input.")
}

// addTo adds the search to a request.
func (s search) addTo(q *apiv1.ListJobsRequest) error {
	q.Words = s.words
	for _, c := range s.conditions {
		to, name := &q.Where, c.name
		if path, ok := c.inputPath(); ok {
			to, name = &q.WhereInput, path
		}
		if _, twice := (*to)[name]; twice {
			return invalidSearch("the search names %.100s twice: search for one value at a time", c.name)
		}
		if c.value == "" { // as an attribute, that would select every job that lacks it
			return invalidSearch("%.100s= needs a value; to search for this text, put it in double quotes", c.name)
		}
		if *to == nil {
			*to = map[string]string{}
		}
		(*to)[name] = c.value
	}
	return nil
}

func invalidSearch(format string, args ...any) error {
	return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf(format, args...))
}

// readsInputs reports whether the node has to read whole inputs for the search.
func (s search) readsInputs() bool {
	for _, c := range s.conditions {
		if _, ok := c.inputPath(); ok {
			return true
		}
	}
	return len(s.words) > 0
}

func (s search) describe() string {
	var parts []string
	for _, word := range s.words {
		parts = append(parts, "“"+word+"”")
	}
	for _, c := range s.conditions {
		subject := "the attribute " + c.name
		if _, ok := c.inputPath(); ok {
			subject = c.name
		}
		parts = append(parts, subject+" equal to “"+c.value+"”")
	}
	return strings.Join(parts, " and ")
}

// searchBox is what the jobs page shows of its filter.
type searchBox struct {
	Text        string
	OlderText   string   // filter.Text, if the box would give it another meaning
	Folded      []string // the conditions that the folded controls hold, in words
	ReadsInputs bool
	Meaning     string // how the text was understood
	Instead     string // a wider search to offer if this one finds nothing
	Problem     string // why the search is invalid
}

func boxOf(f filter) searchBox {
	b := searchBox{Text: f.Query, OlderText: f.Text, ReadsInputs: parseSearch(f.Query).readsInputs()}
	if f.Query == "" && f.ByAttribute() && isOneAttribute(f.Text) {
		b.Text, b.OlderText = f.Text, ""
	}
	s := parseSearch(b.Text)
	b.Meaning = s.describe()
	if isOneAttribute(b.Text) {
		b.Instead = "input." + b.Text
	} else if len(s.conditions) == 1 && len(s.words) == 0 {
		b.Instead = `"` + s.conditions[0].value + `"`
	}
	for _, control := range []struct{ name, value string }{
		{"text", b.OlderText}, {"error", f.Error}, {"queue", f.Queue}, {"task", f.Task}, {"workflow", f.Workflow},
		{"fairness key", f.Partition}, {"from", f.Since}, {"to", f.Until},
	} {
		if control.value != "" {
			b.Folded = append(b.Folded, control.name+" "+control.value)
		}
	}
	for _, box := range []struct {
		name    string
		checked bool
	}{{"with errors", f.Errors}, {"delayed", f.Delayed}, {"waiting to start", f.Waiting}} {
		if box.checked {
			b.Folded = append(b.Folded, box.name)
		}
	}
	return b
}

// isOneAttribute reports whether the search box reads a text as exactly that attribute.
func isOneAttribute(text string) bool {
	s := parseSearch(text)
	return len(s.conditions) == 1 && !s.readsInputs() && s.conditions[0].name+"="+s.conditions[0].value == text
}
