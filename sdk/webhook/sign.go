package webhook

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The headers of Standard Webhooks.
const (
	HeaderID        = "Webhook-Id"
	HeaderTimestamp = "Webhook-Timestamp"
	HeaderSignature = "Webhook-Signature"
)

// Schemes.
const (
	Standard = "standard"
	GitHub   = "github"
	Stripe   = "stripe"
)

const (
	secretPrefix = "whsec_"
	secretBytes  = 32 // the size of a generated secret
)

// NewSecret generates a secret of 32 random bytes, and returns the key and its text form.
func NewSecret() (key []byte, text string) {
	key = make([]byte, secretBytes)
	_, _ = rand.Read(key) // never fails
	return key, secretPrefix + base64.StdEncoding.EncodeToString(key)
}

// ParseSecret returns the key for a secret's text form. For Standard Webhooks that is base64 with
// an optional "whsec_" prefix. GitHub and Stripe use the text itself as the key, including Stripe's
// "whsec_" prefix.
func ParseSecret(scheme, text string) ([]byte, error) {
	if text == "" {
		return nil, errors.New("webhook: the secret is empty")
	}
	if scheme != Standard {
		return []byte(text), nil
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, secretPrefix))
	if err != nil {
		return nil, fmt.Errorf("webhook: a Standard Webhooks secret must be whsec_ followed by base64: %w", err)
	}
	return key, nil
}

// Sign sets the three Standard Webhooks headers for a message. It adds one signature per secret, so
// that during a rotation the receiver can use the old secret or the new one.
func Sign(h http.Header, secrets [][]byte, id string, at time.Time, body []byte) {
	stamp := strconv.FormatInt(at.Unix(), 10)
	var all []string
	for _, s := range secrets {
		all = append(all, "v1,"+base64.StdEncoding.EncodeToString(standardSum(s, id, stamp, body)))
	}
	h.Set(HeaderID, id)
	h.Set(HeaderTimestamp, stamp)
	h.Set(HeaderSignature, strings.Join(all, " "))
}

func standardSum(secret []byte, id, stamp string, body []byte) []byte {
	return sum(secret, []byte(id+"."+stamp+"."), body)
}

func sum(secret []byte, parts ...[]byte) []byte {
	m := hmac.New(sha256.New, secret)
	for _, p := range parts {
		m.Write(p)
	}
	return m.Sum(nil)
}
