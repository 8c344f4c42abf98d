package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// Format is the value of the flag -o.
type Format string

const (
	Table Format = "table" // on a terminal, long rows are wrapped or shortened
	Wide  Format = "wide"  // the whole table, as in a pipe
	JSON  Format = "json"
	Lines Format = "jsonl" // one list item per line
	YAML  Format = "yaml"
	Names Format = "name" // only IDs or names, as arguments for other commands
)

// Formats lists all formats.
var Formats = []Format{Table, Wide, JSON, Lines, YAML, Names}

// Usage is the help text of the flag -o.
const Usage = "output format: table, wide, json, jsonl, yaml or name"

// Check returns a usage error for an unknown format.
func (f Format) Check() error {
	if !slices.Contains(Formats, f) {
		return exit.Usagef("unknown output format %q: use one of %s", string(f), strings.Trim(fmt.Sprint(Formats), "[]"))
	}
	return nil
}

// IsTable reports whether f is a human-readable table, which is the default. The other formats are
// machine-readable.
func (f Format) IsTable() bool { return f == Table || f == Wide || f == "" }

// document is machine-readable output as compact JSON, with its items if it is a list.
type document struct {
	whole  json.RawMessage
	items  []json.RawMessage
	isList bool
}

// documentOf converts an API message. The items of a List response are in its first repeated
// message field.
func documentOf(m proto.Message) (document, error) {
	whole, err := marshal(m)
	d := document{whole: whole}
	if r := m.ProtoReflect(); err == nil && strings.HasPrefix(string(r.Descriptor().Name()), "List") {
		for i := range r.Descriptor().Fields().Len() {
			f := r.Descriptor().Fields().Get(i)
			if !f.IsList() || f.Kind() != protoreflect.MessageKind {
				continue
			}
			d.isList = true
			for j := range r.Get(f).List().Len() {
				item, err := marshal(r.Get(f).List().Get(j).Message().Interface())
				if err != nil {
					return d, err
				}
				d.items = append(d.items, item)
			}
			break
		}
	}
	return d, err
}

// marshal encodes m with the API's field names. It removes white space, which protojson varies on
// purpose.
func marshal(m proto.Message) (json.RawMessage, error) {
	raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Compact(&out, raw)
	return out.Bytes(), err
}

func documentOfValue(v any) (document, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return document{}, err
	}
	d := document{whole: bytes.TrimSpace(out.Bytes())}
	if d.whole[0] == '[' {
		d.isList = true
		return d, json.Unmarshal(d.whole, &d.items)
	}
	return d, nil
}

// write prints a document in a machine-readable format.
func (p Printer) write(d document) error {
	var out bytes.Buffer
	if !d.isList {
		d.items = []json.RawMessage{d.whole}
	}
	switch p.Format {
	case Lines:
		for _, item := range d.items {
			out.Write(item)
			out.WriteByte('\n')
		}
	case Names:
		for _, item := range d.items {
			name, err := nameOf(item)
			if err != nil {
				return err
			}
			// A worker's name may contain any character.
			out.WriteString(strings.ReplaceAll(Plain(name), "\n", `\x0a`) + "\n")
		}
	case YAML:
		return p.yaml(d.whole)
	default:
		if err := json.Indent(&out, d.whole, "", "  "); err != nil {
			return err
		}
		out.WriteByte('\n')
	}
	_, err := p.Out.Write(Document(p.Out, out.Bytes()))
	return err
}

// nameOf returns the ID or name by which other commands refer to an item.
func nameOf(item json.RawMessage) (string, error) {
	var fields map[string]any
	if json.Unmarshal(item, &fields) == nil {
		if of, ok := fields["schedule"].(map[string]any); ok { // a schedule's status nests the schedule
			fields = of
		}
		for _, key := range []string{"id", "job", "job_id", "name", "queue", "fingerprint"} {
			if name, ok := fields[key].(string); ok && name != "" {
				return name, nil
			}
		}
	}
	return "", exit.Usagef("this output has no names: use a format other than -o %s", Names)
}

// yaml prints a JSON document as YAML, in the same key order. JSON is valid YAML, so only the style
// changes.
func (p Printer) yaml(doc []byte) error {
	var node yaml.Node
	if err := yaml.Unmarshal(escapeJSON(doc), &node); err != nil {
		return err
	}
	setBlockStyle(&node)
	e := yaml.NewEncoder(p.Out)
	e.SetIndent(2)
	if err := e.Encode(&node); err != nil {
		return err
	}
	return e.Close()
}

// setBlockStyle resets the style of n and its descendants, and quotes the strings that need it.
func setBlockStyle(n *yaml.Node) {
	n.Style = 0
	if n.Kind == yaml.ScalarNode && n.Tag == "!!str" && (hasControl(n.Value) || ambiguous(n.Value)) {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		setBlockStyle(child)
	}
}

func hasControl(text string) bool { return strings.ContainsFunc(text, isControl) }

// ambiguous reports whether YAML 1.1 parsers, such as Python's and Ruby's, would read text as a
// boolean, or as a base-60 number (12:30 as 750).
func ambiguous(text string) bool {
	return slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "="}, strings.ToLower(text)) ||
		base60.MatchString(text)
}

var base60 = regexp.MustCompile(`^[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?$`)
