package sdk

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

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
	if c.cfg.Codec == nil || (bytes.Contains(doc, encodedMark) && isEncoded(doc)) {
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

// retain keeps what the codec has stored for a sealed document for as long as the job exists. A
// failure is only logged, because the value has a minimum lifetime of its own.
func (c *Client) retain(job string, exists bool, doc []byte) {
	if c.cfg.Codec == nil || dataPackage == nil || job == "" {
		return
	}
	asked := c
	if !exists {
		asked = nil
	}
	if err := dataPackage.RetainEncoded(asked, c.cfg.Codec, job, doc); err != nil {
		c.log.Warn("cannot retain a large value; it may be deleted before its job", "job", job, "error", err.Error())
	}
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
	// Quotes is 1 or -1 if the value goes into, or comes from, a field with the tag option string.
	Quotes int `json:"$quotes"`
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
		plain = dag.Part(plain, e.At)
	}
	var text *string
	switch {
	case e.Quotes > 0 && string(plain) != "null":
		return json.Marshal(string(plain))
	case e.Quotes < 0 && json.Unmarshal(plain, &text) == nil && text != nil && json.Valid([]byte(*text)):
		return []byte(*text), nil
	}
	return plain, nil
}

const aesgcmName = "aes-gcm"

// aesgcm encrypts values with AES-GCM, using a nonce that is derived from the value.
//
// A random nonce would give every submission of the same input a different ciphertext: a Submit
// that is repeated under its JobID after a crash would be rejected, and a unique key derived from
// the input would never match. The nonce is therefore an HMAC-SHA-256 of the salt and the
// plaintext, under a key derived from the secret. An observer learns which documents are equal.
// Equal items of a list look different, because their salt is the enclosing list and their
// position.
type aesgcm struct {
	active string
	keys   map[string]aesKey
}

type aesKey struct {
	aead  cipher.AEAD
	nonce []byte // HMAC key
}

// NewAESGCM returns a [Codec] for end-to-end payload encryption with AES-GCM. keys maps key IDs to
// secrets of 16, 24 or 32 random bytes. The active key encrypts; all keys decrypt. An ID has 1 to
// 64 characters from A-Z a-z 0-9 . _ - and is stored with each value, authenticated but not
// encrypted.
//
// To rotate keys, deploy the new key to all applications, then make it active. Remove the old key
// when the retention of the last job that used it has expired.
//
// Without the key, a value can be neither read nor modified. However, anyone with write access to
// the cluster can substitute one encrypted value for another, and equal documents have equal
// ciphertexts. Do not encrypt more than 2^32 values with one key.
func NewAESGCM(active string, keys map[string][]byte) (Codec, error) {
	c := &aesgcm{active: active, keys: map[string]aesKey{}}
	var errs []error
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		k, err := newAESKey(id, keys[id])
		if err != nil {
			errs = append(errs, fmt.Errorf("key %q: %w", id, err))
		}
		c.keys[id] = k
	}
	if _, ok := keys[active]; !ok {
		errs = append(errs, fmt.Errorf("active key %q is not in keys", active))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("sdk: aes-gcm: %w", errors.Join(errs...))
	}
	return c, nil
}

func newAESKey(id string, secret []byte) (k aesKey, err error) {
	if len(id) == 0 || len(id) > 64 || strings.Contains(id, "/") || !validName(id) {
		return k, errors.New("the ID must have 1 to 64 characters from A-Z a-z 0-9 . _ -")
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return k, errors.New("the key must have 16, 24 or 32 random bytes")
	}
	if k.aead, err = cipher.NewGCM(block); err != nil {
		return k, err
	}
	k.nonce, err = hkdf.Key(sha256.New, secret, nil, "fanfold aes-gcm nonce", sha256.Size)
	return k, err
}

func (c *aesgcm) Encode(plain, salt []byte) (Encoded, error) {
	k := c.keys[c.active]
	h := hmac.New(sha256.New, k.nonce)
	sum := sha256.Sum256(salt)
	h.Write(sum[:])
	h.Write(plain)
	nonce := h.Sum(nil)[:k.aead.NonceSize()]
	return Encoded{Codec: aesgcmName, Key: c.active, Data: k.aead.Seal(nonce, nonce, plain, []byte(aesgcmName+"/"+c.active))}, nil
}

func (c *aesgcm) Decode(e Encoded) ([]byte, error) {
	k, ok := c.keys[e.Key]
	switch {
	case e.Codec != aesgcmName:
		return nil, fmt.Errorf("this codec is %s", aesgcmName)
	case !ok:
		return nil, errors.New("the codec does not have this key")
	case len(e.Data) < k.aead.NonceSize():
		return nil, errors.New("the value is truncated")
	}
	n := k.aead.NonceSize()
	plain, err := k.aead.Open(nil, e.Data[:n], e.Data[n:], []byte(aesgcmName+"/"+e.Key))
	if err != nil {
		return nil, errors.New("the value was modified, or encrypted with a different key that has the same ID")
	}
	return plain, nil
}

// decodeMax limits the size of a request to the decoder. The dashboard shows no larger values.
const decodeMax = 1 << 20

// NewDecoder returns a codec server: an HTTP handler that decodes values for a browser that shows
// the dashboard, so that users can read encrypted payloads and nodes cannot. A request POSTs a JSON
// document as stored, and the response is that document decoded.
//
// pages lists the dashboard's origins, such as http://127.0.0.1:7400; browsers block requests from
// other sites. The handler does not authenticate callers. Expose it only to users who may read the
// values, or wrap it in authentication.
func NewDecoder(codec Codec, pages ...string) http.Handler {
	client := &Client{cfg: ClientConfig{Codec: codec}}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if origin != "" && !slices.Contains(pages, origin) {
			http.Error(w, "this decoder does not allow the origin "+origin+": pass it to sdk.NewDecoder", http.StatusForbidden)
			return
		}
		h := w.Header()
		h.Set("Vary", "Origin")
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Allow-Headers", "Content-Type")
		h.Set("Cache-Control", "no-store")
		switch r.Method {
		case http.MethodOptions:
			w.WriteHeader(http.StatusNoContent)
			return
		case http.MethodPost:
		default:
			http.Error(w, "POST the stored value to decode", http.StatusMethodNotAllowed)
			return
		}
		doc, err := io.ReadAll(http.MaxBytesReader(w, r.Body, decodeMax))
		if err != nil {
			http.Error(w, "cannot read the value: "+err.Error(), http.StatusBadRequest)
			return
		}
		if !json.Valid(doc) {
			err = errors.New("the body is not a JSON document")
		} else {
			doc, err = client.unseal(doc)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}
		h.Set("Content-Type", "application/json")
		_, _ = w.Write(doc)
	})
}

// sealWhole is seal for a list whose items the cluster need not tell apart.
func (c *Client) sealWhole(list []byte) ([]byte, error) {
	if c.cfg.Codec == nil {
		return list, nil
	}
	return c.sealOne(list, nil)
}
