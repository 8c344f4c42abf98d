// Package wire (SDK plumbing) contains the transport code that nodes and clients share: the
// protobuf [Codec], address parsing ([BaseURL]), HTTP headers, bearer tokens ([Bearer]), stored
// connection settings ([ContextFile]), the details of errors ([ErrorInfo]),
// Retry-After handling ([Heeding]), streams over HTTP/1.1 ([Duplex]) and through proxies
// ([KeepAlive]), and the transfer of large values ([Upload], [Download]).
package wire

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
)

// Codec is a faster replacement for Connect's "proto" codec; pass it to connect.WithCodec. It has
// the same wire format, and uses generated code for the messages that have it: those of submissions
// and worker streams. It does not retain its input, because Connect reuses the buffers.
//
// If the generated code rejects a message, or a string is not UTF-8, Codec falls back to the
// protobuf library, so callers see that library's errors.
type Codec struct{}

// generated is the set of methods that .ci/tools/protoc-gen-go-codecs adds to a message.
type generated interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
	ValidUTF8() bool
}

// Name returns the codec's name in content types.
func (Codec) Name() string { return "proto" }

// Marshal encodes a message.
func (c Codec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend appends an encoded message to b. Connect calls it with a reused buffer.
func (Codec) MarshalAppend(b []byte, message any) ([]byte, error) {
	if m, ok := message.(generated); ok && m.ValidUTF8() {
		at, size := len(b), m.SizeVT()
		b = slices.Grow(b, size)[:at+size]
		_, err := m.MarshalToSizedBufferVT(b[at:])
		return b, err
	}
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return proto.MarshalOptions{}.MarshalAppend(b, m)
}

// Unmarshal decodes data into message, replacing its contents.
func (Codec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	if g, ok := message.(generated); ok {
		proto.Reset(m)
		if g.UnmarshalVT(data) == nil && g.ValidUTF8() {
			return nil
		}
	}
	if err := proto.Unmarshal(data, m); err != nil {
		return fmt.Errorf("unmarshal into %T: %w", message, err)
	}
	return nil
}
