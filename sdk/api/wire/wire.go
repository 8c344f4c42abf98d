// Package wire writes and reads the messages of the API, for nodes and clients.
package wire

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
)

// Codec is the codec "proto" of Connect, to be given by connect.WithCodec. It writes and reads what Connect's own does, at
// a fraction of the price where a message has generated codecs: those of submissions and of the workers' streams have. It
// keeps nothing of the bytes that it reads, for Connect uses their buffers again.
//
// What the generated codecs refuse, and strings that are no UTF-8, which they do not look at, are left to the protobuf
// library, so its errors are what callers see.
type Codec struct{}

// generated is what .ci/tools/protoc-gen-go-codecs gives a message.
type generated interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
	ValidUTF8() bool
}

// Name is the name of the codec in content types.
func (Codec) Name() string { return "proto" }

// Marshal writes a message.
func (c Codec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend writes a message behind b. Connect calls it with a buffer that was used before.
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

// Unmarshal reads a message. What it held before is gone.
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
