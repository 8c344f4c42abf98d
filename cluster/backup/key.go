package backup

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"sync"
)

// Key encrypts and decrypts many files with one secret. Stretching a passphrase takes a large
// fraction of a second, so files share the stretched key, and each derives its own key from it. A
// nil Key means no encryption. It is safe for concurrent use.
type Key struct {
	secret string
	salt   []byte // for the files that it writes

	mu        sync.Mutex // guards stretched
	stretched map[stretch][]byte
}

type stretch struct {
	salt   string
	rounds int
}

const maxCachedKeys = 1024

// NewKey returns the Key for a passphrase or a random secret, or nil if secret is empty.
func NewKey(secret []byte) *Key {
	if len(secret) == 0 {
		return nil
	}
	return &Key{secret: string(bytes.TrimSpace(secret)), salt: newSalt(), stretched: map[stretch][]byte{}}
}

func newSalt() []byte {
	salt := make([]byte, 16)
	rand.Read(salt)
	return salt
}

func (k *Key) cipher(h Header) (cipher.AEAD, error) {
	key, err := k.stretch(stretch{string(h.Salt), max(h.Rounds, 1)})
	if err == nil && h.Own != nil {
		key, err = hkdf.Key(sha256.New, key, h.Own, "", len(key))
	}
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// stretch derives a key with PBKDF2, which makes guessing a passphrase slow, and caches it.
func (k *Key) stretch(s stretch) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if key := k.stretched[s]; key != nil {
		return key, nil
	}
	if len(k.stretched) >= maxCachedKeys {
		clear(k.stretched)
	}
	key, err := pbkdf2.Key(sha256.New, k.secret, []byte(s.salt), s.rounds, 32)
	k.stretched[s] = key
	return key, err
}
