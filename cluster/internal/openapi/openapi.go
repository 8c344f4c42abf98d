// Package openapi generates the OpenAPI document of the JSON-over-HTTP API, for
// client generators and similar tools. It reads the protobuf descriptors, so it cannot get out of
// date. Streaming calls are omitted, because OpenAPI cannot describe them. The plain HTTP API under
// /v1/ contributes its own description.
package openapi

import (
	"encoding/json"
	"fmt"
	"maps"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// schema is a JSON Schema object, all of which OpenAPI 3.1 supports.
type schema map[string]any

func ref(m protoreflect.MessageDescriptor) schema {
	return schema{"$ref": "#/components/schemas/" + string(m.Name())}
}

// Document returns the OpenAPI document of all unary calls, as JSON.
func Document(version string) []byte {
	service := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold")
	schemas := map[string]schema{}
	paths := map[string]any{}
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		if m.IsStreamingClient() || m.IsStreamingServer() {
			continue
		}
		add(schemas, m.Input())
		add(schemas, m.Output())
		paths[fmt.Sprintf("/%s/%s", service.FullName(), m.Name())] = schema{"post": schema{
			"operationId": m.Name(),
			"requestBody": schema{"required": true, "content": content(ref(m.Input()))},
			"responses": schema{
				"200":     schema{"description": "success", "content": content(ref(m.Output()))},
				"default": schema{"description": "error", "content": content(schema{"$ref": "#/components/schemas/Error"})},
			},
		}}
	}
	schemas["Error"] = schema{"type": "object", "required": []string{"code"}, "properties": schema{
		"code":    schema{"type": "string", "description": "Connect error code, such as invalid_argument or unavailable"},
		"message": schema{"type": "string", "description": "what went wrong and how to fix it"},
		"details": schema{"type": "array", "items": schema{"type": "object"}, "description": "contains an ErrorInfo with Fanfold's error code"},
	}}
	var plain struct{ Paths, Schemas map[string]schema }
	if err := json.Unmarshal(httpapi.OpenAPI, &plain); err != nil {
		panic(err) // it is embedded
	}
	for path, item := range plain.Paths {
		paths[path] = item
	}
	maps.Copy(schemas, plain.Schemas)
	data, err := json.Marshal(schema{
		"openapi":  "3.1.0",
		"servers":  []schema{{"url": "."}}, // relative, because a proxy may add a path prefix
		"security": []schema{{}, {"token": []string{}}},
		"info": schema{"title": "Fanfold", "version": version,
			"description": "JSON over HTTP. Any node accepts calls and forwards them to the leader. 64-bit integers are " +
				"returned as strings, and accepted as strings or numbers."},
		"paths":      paths,
		"components": schema{"schemas": schemas, "securitySchemes": schema{"token": schema{"type": "http", "scheme": "bearer"}}},
	})
	if err != nil {
		panic(err) // maps and strings always marshal
	}
	return data
}

func content(s schema) schema { return schema{"application/json": schema{"schema": s}} }

// add adds the schema of a message and of all messages that it contains.
func add(schemas map[string]schema, m protoreflect.MessageDescriptor) {
	name := string(m.Name())
	if _, done := schemas[name]; done {
		return
	}
	properties := schema{}
	schemas[name] = schema{"type": "object", "properties": properties}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		properties[f.JSONName()] = field(schemas, f)
	}
}

func field(schemas map[string]schema, f protoreflect.FieldDescriptor) schema {
	switch {
	case f.IsMap():
		return schema{"type": "object", "additionalProperties": value(schemas, f.MapValue())}
	case f.IsList():
		return schema{"type": "array", "items": value(schemas, f)}
	}
	return value(schemas, f)
}

func value(schemas map[string]schema, f protoreflect.FieldDescriptor) schema {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		add(schemas, f.Message())
		return ref(f.Message())
	case protoreflect.EnumKind:
		var names []string
		for i := range f.Enum().Values().Len() {
			names = append(names, string(f.Enum().Values().Get(i).Name()))
		}
		return schema{"type": "string", "enum": names}
	case protoreflect.BoolKind:
		return schema{"type": "boolean"}
	case protoreflect.StringKind:
		return schema{"type": "string"}
	case protoreflect.BytesKind:
		return schema{
			"type": []string{"string", "object", "array"}, "additionalProperties": true, "items": schema{},
			"description": "base64; a JSON object or array may also be given directly",
		}
	case protoreflect.Int64Kind, protoreflect.Uint64Kind, protoreflect.Sint64Kind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return schema{"type": []string{"string", "integer"}, "format": "int64"}
	case protoreflect.DoubleKind, protoreflect.FloatKind:
		return schema{"type": "number"}
	}
	return schema{"type": "integer", "format": "int32"}
}
