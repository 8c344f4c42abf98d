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
	Table Format = "table" // for people; on a terminal its lines are cut to fit
	Wide  Format = "wide"  // the same, and nothing is cut
	JSON  Format = "json"
	Lines Format = "jsonl" // each item of a list in a line
	YAML  Format = "yaml"
	Names Format = "name" // ids and names alone, to go on with
)

// Formats are all of them.
var Formats = []Format{Table, Wide, JSON, Lines, YAML, Names}

// Usage explains the flag -o.
const Usage = "output format: table, wide, json, jsonl, yaml or name"

// Check reports a format that does not exist.
func (f Format) Check() error {
	if !slices.Contains(Formats, f) {
		return exit.Usagef("unknown output format %q: use one of %s", string(f), strings.Trim(fmt.Sprint(Formats), "[]"))
	}
	return nil
}

// ForPeople reports a table, as without a format: everything else is read by programs.
func (f Format) ForPeople() bool { return f == Table || f == Wide || f == "" }

// document is what a program reads, in compact JSON, and the items of it when it is a list.
type document struct {
	whole  json.RawMessage
	items  []json.RawMessage
	isList bool
}

// documentOf reads a message of the API. An answer that is named after a list has its items in the first field that repeats messages.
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

// marshal has the API's names of fields, and no white space: protojson varies it on purpose.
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

// write prints a document in a format for programs.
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
			out.WriteString(strings.ReplaceAll(Plain(name), "\n", `\x0a`) + "\n") // workers' names are any text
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

// nameOf is what a command takes to go on with an item.
func nameOf(item json.RawMessage) (string, error) {
	var fields map[string]any
	if json.Unmarshal(item, &fields) == nil {
		if of, ok := fields["schedule"].(map[string]any); ok { // its status has it inside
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

// yaml writes the same document, in the same order: JSON is YAML, in another style.
func (p Printer) yaml(doc []byte) error {
	var node yaml.Node
	if err := yaml.Unmarshal(escaped(doc), &node); err != nil {
		return err
	}
	plain(&node)
	e := yaml.NewEncoder(p.Out)
	e.SetIndent(2)
	if err := e.Encode(&node); err != nil {
		return err
	}
	return e.Close()
}

func plain(n *yaml.Node) {
	if n.Style = 0; n.Kind == yaml.ScalarNode && n.Tag == "!!str" && (steering(n.Value) || ambiguous(n.Value)) {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		plain(child)
	}
}

func steering(text string) bool { return strings.ContainsFunc(text, steers) }

// ambiguous are texts that older readers of YAML, such as Python's and Ruby's, take for booleans, or 12:30 for 750.
func ambiguous(text string) bool {
	return slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "="}, strings.ToLower(text)) || sixties.MatchString(text)
}

var sixties = regexp.MustCompile(`^[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?$`)
