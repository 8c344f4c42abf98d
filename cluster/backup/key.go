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

// Key encrypts and opens many files by one secret. To stretch a passphrase takes a good part of a second, so files share that, and
// each has a key of its own that is derived from the result. nil encrypts nothing. It is safe for concurrent use.
type Key struct {
	secret string
	salt   []byte // of the files that it writes

	mu        sync.Mutex // guards stretched
	stretched map[stretch][]byte
}

type stretch struct {
	salt   string
	rounds int
}

const stretchedMax = 1024

// NewKey takes a passphrase, or what a machine has drawn. Of none it returns nil.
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

// stretch makes guessing a passphrase slow.
func (k *Key) stretch(s stretch) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if key := k.stretched[s]; key != nil {
		return key, nil
	}
	if len(k.stretched) >= stretchedMax {
		clear(k.stretched)
	}
	key, err := pbkdf2.Key(sha256.New, k.secret, []byte(s.salt), s.rounds, 32)
	k.stretched[s] = key
	return key, err
}
