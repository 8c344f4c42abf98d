// Package strictjson is a strict JSON codec for API requests written by hand or
// by scripts. The default codec is meant for generated clients and ignores unknown fields, so a
// misspelled filter would silently match everything. This one rejects them and suggests the right
// name.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/portable"
)

// maxErrorText limits how much of a request an error repeats, in characters.
const maxErrorText = 500

// Codec is a Connect codec for JSON, to be passed to connect.WithCodec. Its output is the same as
// that of Connect's own.
type Codec struct {
	name  string
	snake bool // write field names as in the .proto files: created_ms, not createdMs
}

// Codecs returns a codec for each name under which Connect looks up JSON.
func Codecs() [2]Codec { return [2]Codec{{name: "json"}, {name: "json; charset=utf-8"}} }

// Snake returns the codec for the content type "application/json; fields=snake", which writes the
// field names that `fanfold -o json` prints.
func Snake() Codec { return Codec{name: "json; fields=snake", snake: true} }

// Name returns the part of the content type after "application/".
func (c Codec) Name() string { return c.name }

// Marshal encodes a message.
func (c Codec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend appends an encoded message to b.
func (c Codec) MarshalAppend(b []byte, message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return protojson.MarshalOptions{UseProtoNames: c.snake}.MarshalAppend(b, m)
}

// Unmarshal decodes a message. An unknown field is an error that suggests the closest known one. A
// bytes field that holds a JSON document, such as a graph or an input, may be given as that
// document instead of base64. The exception is a document that is just a string, which is
// indistinguishable from base64.
func (Codec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
	if len(data) == 0 {
		return errors.New("the body is empty: send {} for a call without fields")
	}
	if !json.Valid(data) { // protojson would blame the first inline document instead
		return syntaxError(data)
	}
	if object := gjson.ParseBytes(data); object.IsObject() {
		var err error
		if data, err = appendMessage(make([]byte, 0, len(data)), m.ProtoReflect().Descriptor(), object); err != nil {
			return err
		}
	}
	err := protojson.Unmarshal(data, m)
	if err == nil {
		return nil
	}
	if text := err.Error(); len(text) > maxErrorText { // it quotes the offending value
		err = fmt.Errorf("%.*s", maxErrorText, text)
	}
	if strings.Contains(err.Error(), "for bytes field") {
		return fmt.Errorf("%w: give a JSON object or array directly; a quoted string is decoded as base64", err)
	}
	return err
}

// syntaxError describes the first error in invalid JSON, with its line and column.
func syntaxError(body []byte) error {
	wrong := portable.CheckJSON(body)
	if wrong == nil {
		return errors.New("the body is not JSON")
	}
	line, column := portable.Position(body, wrong.Offset)
	return fmt.Errorf("the body is not JSON (line %d:%d): %w", line, column, wrong)
}
