package strictjson

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// documents are the bytes fields that hold a JSON document. The others hold IDs and checksums.
var documents = map[protoreflect.Name]bool{"graph": true, "inline": true, "data": true, "input": true, "result": true}

// appendMessage appends a valid JSON object in the form that protojson expects for a message of
// type d.
func appendMessage(out []byte, d protoreflect.MessageDescriptor, object gjson.Result) ([]byte, error) {
	out = append(out, '{')
	start := len(out)
	var err error
	object.ForEach(func(key, value gjson.Result) bool {
		f := d.Fields().ByJSONName(key.String())
		if f == nil {
			f = d.Fields().ByTextName(key.String())
		}
		if f == nil {
			err = unknownField(d, fmt.Sprintf("%.*s", maxErrorText, key.String()))
			return false
		}
		if len(out) > start {
			out = append(out, ',')
		}
		out = append(append(out, key.Raw...), ':')
		out, err = appendField(out, f, value)
		return err == nil
	})
	return append(out, '}'), err
}

func appendField(out []byte, f protoreflect.FieldDescriptor, value gjson.Result) ([]byte, error) {
	inside, open, end := f, byte('['), byte(']')
	switch {
	case f.IsList() && value.IsArray():
	case f.IsMap() && value.IsObject():
		inside, open, end = f.MapValue(), '{', '}'
	default:
		return appendValue(out, f, value)
	}
	out = append(out, open)
	first := true
	var err error
	value.ForEach(func(key, item gjson.Result) bool {
		if !first {
			out = append(out, ',')
		}
		first = false
		if f.IsMap() {
			out = append(append(out, key.Raw...), ':')
		}
		out, err = appendValue(out, inside, item)
		return err == nil
	})
	return append(out, end), err
}

func appendValue(out []byte, f protoreflect.FieldDescriptor, value gjson.Result) ([]byte, error) {
	switch {
	case f.Message() != nil && value.IsObject():
		return appendMessage(out, f.Message(), value)
	case f.Kind() == protoreflect.BytesKind && documents[f.Name()] && value.Type != gjson.String && value.Type != gjson.Null:
		out = append(out, '"')
		out = base64.StdEncoding.AppendEncode(out, []byte(value.Raw))
		return append(out, '"'), nil
	}
	return append(out, value.Raw...), nil
}

// unknownField returns an error that suggests the closest field, or lists all fields.
func unknownField(d protoreflect.MessageDescriptor, name string) error {
	var all []string
	for i := range d.Fields().Len() {
		all = append(all, string(d.Fields().Get(i).Name()))
	}
	switch best := wording.Nearest(name, all); {
	case best != "":
		return fmt.Errorf("unknown field %q: did you mean %q?", name, best)
	case len(all) == 0:
		return fmt.Errorf("unknown field %q: %s has no fields", name, d.Name())
	}
	return fmt.Errorf("unknown field %q: %s has %s", name, d.Name(), strings.Join(all, ", "))
}
