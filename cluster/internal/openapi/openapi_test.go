package openapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// full sets every field of a message, to a depth.
func full(m protoreflect.Message, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		switch {
		case f.IsMap():
		case f.Message() != nil && depth == 0:
		case f.IsList() && f.Message() != nil:
			e := m.Mutable(f).List().AppendMutable()
			full(e.Message(), depth-1)
		case f.IsList():
			m.Mutable(f).List().Append(scalar(f))
		case f.Message() != nil:
			full(m.Mutable(f).Message(), depth-1)
		default:
			m.Set(f, scalar(f))
		}
	}
}

func scalar(f protoreflect.FieldDescriptor) protoreflect.Value {
	switch f.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.StringKind:
		return protoreflect.ValueOfString("x")
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte("x"))
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(1)
	case protoreflect.Int32Kind, protoreflect.Sint32Kind:
		return protoreflect.ValueOfInt32(1)
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(1)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return protoreflect.ValueOfInt64(1)
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(1)
	case protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(1)
	case protoreflect.Fixed32Kind:
		return protoreflect.ValueOfUint32(1)
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(1.5)
	}
	panic(f.Kind())
}

// fits holds a document against a schema.
func fits(all map[string]any, s map[string]any, doc any, at string) error {
	if name, ok := s["$ref"].(string); ok {
		target, ok := all[strings.TrimPrefix(name, "#/components/schemas/")].(map[string]any)
		if !ok {
			return fmt.Errorf("%s: there is no %s", at, name)
		}
		return fits(all, target, doc, at)
	}
	is := map[string]bool{}
	switch doc.(type) {
	case map[string]any:
		is["object"] = true
	case []any:
		is["array"] = true
	case string:
		is["string"] = true
	case bool:
		is["boolean"] = true
	case float64:
		is["number"], is["integer"] = true, true
	}
	types, ok := s["type"].([]any)
	if !ok {
		types = []any{s["type"]}
	}
	if !slices.ContainsFunc(types, func(t any) bool { return is[fmt.Sprint(t)] }) {
		return fmt.Errorf("%s is %T, and the schema says %v", at, doc, types)
	}
	switch doc := doc.(type) {
	case map[string]any:
		properties, _ := s["properties"].(map[string]any)
		for name, v := range doc {
			p, ok := properties[name].(map[string]any)
			if !ok {
				return fmt.Errorf("%s has a field %s, and the schema has none", at, name)
			}
			if err := fits(all, p, v, at+"."+name); err != nil {
				return err
			}
		}
	case []any:
		for _, v := range doc {
			if err := fits(all, s["items"].(map[string]any), v, at+"[]"); err != nil {
				return err
			}
		}
	}
	return nil
}

// What the API writes is what the document says, for each call.
func TestDocument_IsTrueOfEachCall(t *testing.T) {
	var doc struct {
		Paths      map[string]any
		Components struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(Document("v1"), &doc); err != nil {
		t.Fatal(err)
	}
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	calls := 0
	for i := range methods.Len() {
		m := methods.Get(i)
		if m.IsStreamingClient() || m.IsStreamingServer() {
			continue
		}
		calls++
		if doc.Paths["/fanfold.v1.Fanfold/"+string(m.Name())] == nil {
			t.Errorf("%s is missing", m.Name())
		}
		for _, d := range []protoreflect.MessageDescriptor{m.Input(), m.Output()} {
			kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
			if err != nil {
				t.Fatal(err)
			}
			message := kind.New()
			full(message, 4)
			raw, err := protojson.Marshal(message.Interface())
			if err != nil {
				t.Fatal(err)
			}
			var value any
			if err := json.Unmarshal(raw, &value); err != nil {
				t.Fatal(err)
			}
			if err := fits(doc.Components.Schemas, map[string]any{"$ref": "#/components/schemas/" + string(d.Name())}, value, string(d.Name())); err != nil {
				t.Error(err)
			}
			if proto.Size(message.Interface()) == 0 && d.Fields().Len() > 0 {
				t.Errorf("%s was not filled", d.Name())
			}
		}
	}
	if plain := 8; calls+plain != len(doc.Paths) { // those under /v1/
		t.Errorf("%d calls, and %d paths", calls, len(doc.Paths))
	}
}
