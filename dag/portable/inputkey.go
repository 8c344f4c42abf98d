package portable

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"slices"
)

// This file derives a job's uniqueness key from its JSON input. Equal values
// have the same key regardless of member order, white space, string escapes and number notation.

// InputKeyOfBytes returns the key of a document's exact bytes. Older jobs have keys of this kind.
func InputKeyOfBytes(doc []byte) string {
	sum := sha256.Sum256(doc)
	return hex.EncodeToString(sum[:])
}

// InputKeyOfValue returns the key of a document's canonical form, or "" if doc is not valid JSON.
// Keys are stored, so the canonical form must never change.
func InputKeyOfValue(doc []byte) string {
	text, err := canonical(doc)
	if err != nil {
		return ""
	}
	return InputKeyOfBytes(text)
}

// canonical formats a document as encoding/json formats a map: without spaces, with sorted members,
// and with <, > and & escaped. OfValue therefore equals OfBytes for most inputs. Of members with
// the same name, the last wins.
func canonical(doc []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, io.ErrUnexpectedEOF
	}
	return appendCanonical(make([]byte, 0, len(doc)), v), nil
}

func appendCanonical(b []byte, v any) []byte {
	switch v := v.(type) {
	case bool:
		if v {
			return append(b, "true"...)
		}
		return append(b, "false"...)
	case string:
		return AppendString(b, v)
	case json.Number:
		return appendNumber(b, v.String())
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendCanonical(b, item)
		}
		return append(b, ']')
	case map[string]any:
		b = append(b, '{')
		for i, name := range slices.Sorted(maps.Keys(v)) {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(AppendString(b, name), ':')
			b = appendCanonical(b, v[name])
		}
		return append(b, '}')
	}
	return append(b, "null"...)
}
