package sdk

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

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
		return nil, errors.New("this program does not have the key")
	case len(e.Data) < k.aead.NonceSize():
		return nil, errors.New("the value is cut short")
	}
	n := k.aead.NonceSize()
	plain, err := k.aead.Open(nil, e.Data[:n], e.Data[n:], []byte(aesgcmName+"/"+e.Key))
	if err != nil {
		return nil, errors.New("the value was changed, or encrypted with another key of this id")
	}
	return plain, nil
}
