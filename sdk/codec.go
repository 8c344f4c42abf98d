package sdk

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/dag"
)

// Codec encodes inputs, results and checkpoints before they leave the process, so that the cluster
// stores them without being able to read them. [NewAESGCM] returns a codec for encryption. Errors,
// logs, progress and headers are not encoded, so that failures can still be diagnosed.
//
// Lists are encoded item by item, at every depth, because the cluster iterates over them ([Each],
// [Fold], [Chunk], [Flatten]). Their lengths are therefore visible. Wrap a list in a struct to
// encode it as one value.
//
// Unencoded values pass through unchanged: graph constants, inputs of schedules and webhooks, and
// values stored before the codec was configured. A fairness key from [PartitionBy] is not encoded.
//
// Encode must be deterministic for a given plaintext, salt and key, because a repeated submission
// with the same [JobID] or [JobKey] is recognized by comparing bytes.
type Codec interface {
	// Encode encodes a JSON document. salt distinguishes equal items of a list, and is nil outside
	// lists. Returning an Encoded with an empty Codec leaves the value unencoded.
	Encode(plain, salt []byte) (Encoded, error)
	// Decode reverses Encode. It may receive values that were encoded with other keys.
	Decode(Encoded) (plain []byte, err error)
}

// Encoded is the stored form of an encoded value.
type Encoded struct {
	Codec string `json:"$encoded"`      // the codec's name, such as "aes-gcm"; not empty
	Key   string `json:"key,omitempty"` // identifies the key, for display and for Decode
	Data  []byte `json:"data"`
}

// encodedMark is the prefix of an encoded value. It relies on encoding/json writing no spaces.
var encodedMark = []byte(dag.EncodedMark)

// ErrSealed means that a value is encoded and the client lacks the codec or its key.
var ErrSealed = errors.New("value is encoded")

// seal encodes a document with the client's codec, unless it is already encoded.
func (c *Client) seal(doc []byte) ([]byte, error) {
	if c.cfg.Codec == nil || bytes.Contains(doc, encodedMark) && isEncoded(doc) {
		return doc, nil
	}
	switch trimmed := bytes.TrimSpace(doc); {
	case len(trimmed) == 0 || string(trimmed) == "null": // the engine reads null as an empty list
		return doc, nil
	case trimmed[0] != '[':
		return c.sealOne(doc, nil)
	}
	s := sealer{client: c, whole: sha256.Sum256(doc)}
	return s.list(nil, doc)
}

func (c *Client) sealOne(doc, salt []byte) ([]byte, error) {
	e, err := c.cfg.Codec.Encode(doc, salt)
	if err != nil {
		return nil, fmt.Errorf("encode a value: %w", err)
	}
	if e.Codec == "" {
		return doc, nil
	}
	return json.Marshal(e)
}

// isEncoded reports whether a document as a whole is an encoded value.
func isEncoded(doc []byte) bool {
	_, ok := encodedOf(doc)
	return ok
}

func encodedOf(doc []byte) (e picked, ok bool) {
	doc = bytes.TrimLeft(doc, " \t\r\n")
	if !bytes.HasPrefix(doc, encodedMark) {
		return e, false
	}
	d := json.NewDecoder(bytes.NewReader(doc))
	d.DisallowUnknownFields()
	return e, d.Decode(&e) == nil && e.Codec != ""
}

// picked is an encoded value with the pointer of a Pick. The cluster cannot look inside the value,
// so the client applies the pointer after decoding.
type picked struct {
	Encoded
	At string `json:"$at"` // a JSON pointer
}

// sealer encodes the items of one list.
type sealer struct {
	client *Client
	whole  [sha256.Size]byte // hash of the document; part of every item's salt
	n      uint64            // items so far
}

// list appends the list with its items encoded.
func (s *sealer) list(dst, doc []byte) ([]byte, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(doc, &items); err != nil {
		return nil, fmt.Errorf("encode a value: %w", err)
	}
	dst = append(dst, '[')
	for i, item := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		var err error
		switch {
		case item[0] == '[':
			dst, err = s.list(dst, item)
		case item[0] == 'n': // null stands for an empty list in a list of lists
			dst = append(dst, item...)
		default:
			var one []byte
			s.n++
			one, err = s.client.sealOne(item, binary.BigEndian.AppendUint64(s.whole[:], s.n))
			dst = append(dst, one...)
		}
		if err != nil {
			return nil, err
		}
	}
	return append(dst, ']'), nil
}

// unseal decodes the encoded values in a document: the document itself, list items, and the members
// of objects that Join or EachSettled built. It does not search decoded values again.
func (c *Client) unseal(doc []byte) ([]byte, error) {
	if !bytes.Contains(doc, encodedMark) {
		return doc, nil
	}
	if e, ok := encodedOf(doc); ok {
		return c.unsealOne(e)
	}
	doc = bytes.TrimLeft(doc, " \t\r\n")
	switch doc[0] {
	case '[':
		var items []json.RawMessage
		if err := json.Unmarshal(doc, &items); err != nil {
			return doc, nil // the JSON decoder will report it
		}
		out := make([]byte, 0, len(doc))
		for i, item := range items {
			out = append(out, separator('[', i)...)
			plain, err := c.unseal(item)
			if err != nil {
				return nil, err
			}
			out = append(out, plain...)
		}
		return append(out, ']'), nil
	case '{':
		return c.unsealMembers(doc)
	}
	return doc, nil
}

func separator(first byte, i int) []byte {
	if i == 0 {
		return []byte{first}
	}
	return []byte{','}
}

// unsealMembers decodes the members of an object, in their order.
func (c *Client) unsealMembers(doc []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(doc))
	if _, err := d.Token(); err != nil {
		return doc, nil
	}
	out := make([]byte, 0, len(doc))
	for i := 0; d.More(); i++ {
		name, err := d.Token()
		if err != nil {
			return doc, nil
		}
		var member json.RawMessage
		if err := d.Decode(&member); err != nil {
			return doc, nil
		}
		plain, err := c.unseal(member)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(name)
		if err != nil {
			return nil, err
		}
		out = append(append(append(append(out, separator('{', i)...), text...), ':'), plain...)
	}
	return append(out, '}'), nil
}

// unsealRaw is unseal for the untyped API: a client without a codec gets the value as stored.
func (c *Client) unsealRaw(doc []byte) ([]byte, error) {
	if c.cfg.Codec == nil {
		return doc, nil
	}
	return c.unseal(doc)
}

func (c *Client) unsealOne(e picked) ([]byte, error) {
	if c.cfg.Codec == nil {
		return nil, fmt.Errorf("%w by %s (key %q): set ClientConfig.Codec", ErrSealed, e.Codec, e.Key)
	}
	plain, err := c.cfg.Codec.Decode(e.Encoded)
	if err != nil {
		return nil, fmt.Errorf("%w by %s (key %q): %w", ErrSealed, e.Codec, e.Key, err)
	}
	if e.At != "" {
		return dag.Part(plain, e.At), nil
	}
	return plain, nil
}
