// Package plainjson reads the JSON that people and scripts post to the API. Protobuf's own reader is made for programs that
// were generated: it passes over a field that it does not know, and a misspelt filter filters nothing.
package plainjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Codec is one of Connect's for JSON, to be given by connect.WithCodec. It writes what Connect's own does.
type Codec struct {
	name  string
	snake bool // fields are written as the .proto files and the command line have them: created_ms, not createdMs
}

// Codecs are all names under which Connect looks for one.
func Codecs() [2]Codec { return [2]Codec{{name: "json"}, {name: "json; charset=utf-8"}} }

// Snake answers calls with the content type application/json; fields=snake: with the names that fanfold -o json prints.
func Snake() Codec { return Codec{name: "json; fields=snake", snake: true} }

// Name is what comes after application/ in the content type.
func (c Codec) Name() string { return c.name }

// Marshal writes a message.
func (c Codec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend writes a message behind b.
func (c Codec) MarshalAppend(b []byte, message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return protojson.MarshalOptions{UseProtoNames: c.snake}.MarshalAppend(b, m)
}

// Unmarshal reads a message. A field that it does not have is an error, which names the nearest that there is. What is a JSON
// document inside a message, such as a graph or an input, may stand there as it is, in place of its base64; a document that is
// nothing but a string may not, for it looks the same.
func (Codec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
	if len(data) == 0 {
		return errors.New("the body is empty: send {} for a call without fields")
	}
	if err := json.Unmarshal(data, new(json.RawMessage)); err != nil {
		return misplaced(data, err) // protojson would stop at the first document that stands as it is, and call that wrong
	}
	if object := gjson.ParseBytes(data); object.IsObject() {
		var err error
		if data, err = rewrite(m.ProtoReflect().Descriptor(), object); err != nil {
			return err
		}
	}
	err := protojson.Unmarshal(data, m)
	if err != nil && strings.Contains(err.Error(), "for bytes field") {
		return fmt.Errorf("%w: give a JSON object or array directly; a quoted string is decoded as base64", err)
	}
	return err
}

// misplaced says where a body stops being JSON.
func misplaced(body []byte, err error) error {
	var wrong *json.SyntaxError
	if !errors.As(err, &wrong) {
		return err
	}
	before := body[:max(0, min(int(wrong.Offset)-1, len(body)))]
	return fmt.Errorf("the body is not JSON (line %d:%d): %w", 1+bytes.Count(before, []byte("\n")),
		1+utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]), wrong)
}
