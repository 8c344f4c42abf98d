package dashboard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jsontree"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag/portable"
)

// wasPrefix begins the name of the hidden field with the digest of what a field showed at first.
const wasPrefix = "was:"

// field is one input of a form.
type field struct {
	Name, Label, Hint string
	Kind              string      // the type of an input, area or select
	Options           [][2]string // of a select: value and label
	Text, Was, Error  string
	Required          bool
	isChanged         bool   // the user has given it another value than the current one
	conflict          string // what to say if somebody else has changed it too
}

// codec converts between a value and its text. The zero value has no text.
type codec[T any] struct {
	field
	format func(T) string
	parse  func(string) (T, error)
}

// bind adds a field that shows *to, and sets that if the user has changed the field.
func bind[T any](f *form, name, label string, to *T, c codec[T]) *field {
	in := &c.field
	in.Name, in.Label = name, label
	in.Text = c.format(*to)
	in.Was = digestOfText(in.Text)
	f.Fields = append(f.Fields, in)
	typed, was := f.sent.Get(name), cmp.Or(f.sent.Get(wasPrefix+name), in.Was)
	isSent := f.r != nil && (f.sent.Has(name) || in.Kind == "checkbox")
	if !isSent || digestOfText(typed) == was {
		return in
	}
	var value T
	if text := strings.TrimSpace(typed); text != "" {
		if in.Kind == "area" { // a fairness key may begin with a space
			text = typed
		}
		var err error
		if value, err = c.parse(text); err != nil {
			in.Error = err.Error()
		}
	}
	if in.isChanged = in.Error != "" || c.format(value) != in.Text; in.isChanged && in.Error == "" {
		*to = value
	}
	if in.isChanged && was != in.Was {
		in.conflict = fmt.Sprintf("somebody else has changed this too, and saving replaces their value: %.4000s",
			cmp.Or(in.Text, "(empty)"))
	}
	in.Text = typed
	return in
}

func textOf(kind, hint string) codec[string] {
	same := func(s string) string { return s }
	return codec[string]{field{Kind: kind, Hint: hint}, same, func(s string) (string, error) { return s, nil }}
}

func line(hint string) codec[string] { return textOf("text", hint) }

// choice takes pairs of a value and its label.
func choice(pairs ...string) codec[string] {
	c := textOf("select", "")
	for pair := range slices.Chunk(pairs, 2) {
		c.Options = append(c.Options, [2]string(pair))
	}
	return c
}

func oneOf(values ...string) (c codec[string]) {
	c = choice()
	for _, value := range values {
		c.Options = append(c.Options, [2]string{value, value})
	}
	return c
}

func unlessZero[T comparable](format func(T) string) func(T) string {
	return func(value T) string {
		if value == *new(T) {
			return ""
		}
		return format(value)
	}
}

var checkbox = codec[bool]{field{Kind: "checkbox"}, unlessZero(strconv.FormatBool), strconv.ParseBool}

func number[T uint32 | uint64](hint string) codec[T] {
	format := unlessZero(func(n T) string { return fmt.Sprint(n) })
	return codec[T]{field{Kind: "text", Hint: hint}, format, func(text string) (T, error) {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil || uint64(T(n)) != n || (n == 0 && hint != "0") {
			return 0, fmt.Errorf("%.100q is not a number that fits here", text)
		}
		return T(n), nil
	}}
}

var byteSize = codec[uint64]{
	field{Kind: "text", Hint: "no limit"}, unlessZero(statusview.ExactBytes), statusview.ParseBytes,
}

// duration is for milliseconds.
func duration(hint string) codec[int64] {
	return codec[int64]{field{Kind: "text", Hint: hint}, statusview.ExactMillis, func(text string) (int64, error) {
		d, err := statusview.ParseDuration(text)
		if err == nil && d < time.Millisecond {
			err = fmt.Errorf("%.100q is less than 1ms: leave the field empty for the default", text)
		}
		return d.Milliseconds(), err
	}}
}

// names is for a list that is separated by commas.
var names = codec[[]string]{
	field{Kind: "text", Hint: "all"},
	func(all []string) string { return strings.Join(all, ", ") },
	func(text string) (all []string, _ error) {
		for name := range strings.SplitSeq(text, ",") {
			all = append(all, strings.TrimSpace(name))
		}
		return slices.DeleteFunc(all, func(name string) bool { return name == "" }), nil
	},
}

// instant is in UTC, like all times in the dashboard.
var instant = codec[int64]{
	field{Kind: "datetime-local"},
	unlessZero(func(ms int64) string { return time.UnixMilli(ms).UTC().Format(timeField) }),
	parseTime,
}

func parseTime(text string) (ms int64, err error) {
	for _, layout := range []string{"2006-01-02 15:04", time.DateTime, "2006-01-02 15:04:05Z07:00"} {
		if t, err := time.Parse(layout, strings.Replace(text, "T", " ", 1)); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("%q is not a valid time: use the form 2026-11-23 08:00, in UTC", text)
}

var document = codec[[]byte]{field{Kind: "area", Hint: "null"}, formatJSON, parseJSON}

func formatJSON(doc []byte) string {
	if text := jsontree.Indent(string(doc)); len(text) <= maxInputBytes {
		return text
	}
	return string(doc)
}

// parseJSON takes an empty text for null.
func parseJSON(text string) ([]byte, error) {
	var compact bytes.Buffer // the form may have indented it
	doc := []byte(cmp.Or(strings.TrimSpace(text), "null"))
	if fault := portable.CheckJSON(doc); fault != nil {
		line, column := portable.Position(doc, fault.Offset)
		return nil, fmt.Errorf("the input is not JSON: line %d, column %d: %w", line, column, fault)
	}
	err := json.Compact(&compact, doc)
	return compact.Bytes(), err
}
