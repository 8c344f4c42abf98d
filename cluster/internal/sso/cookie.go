package sso

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"time"
)

// cookieSigner writes and verifies signed cookies. The key derives from the provider's client
// secret, which all nodes share, so any node can verify a cookie and nobody else can forge one.
type cookieSigner struct {
	key    []byte
	secure bool // the dashboard is served over HTTPS
	now    func() time.Time
}

func newCookieSigner(secret string, secure bool, now func() time.Time) cookieSigner {
	sum := sha256.Sum256([]byte("fanfold session\x00" + secret))
	return cookieSigner{sum[:], secure, now}
}

// content is a cookie's value and expiry.
type content[T any] struct {
	Until int64 `json:"until"` // Unix seconds
	Value T     `json:"value"`
}

func (s cookieSigner) sum(name, text string) string {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte(name + "\x00" + text))
	return base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

// setCookie sets a signed cookie. It has no path, so it applies to the dashboard's directory as the
// browser sees it. SameSite is Lax, because the cookie must accompany the provider's redirect back.
func setCookie[T any](s cookieSigner, w http.ResponseWriter, name string, value T, lifetime time.Duration) {
	doc, _ := json.Marshal(content[T]{s.now().Add(lifetime).Unix(), value}) // strings and numbers always marshal
	text := base64.RawURLEncoding.EncodeToString(doc)
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: text + "." + s.sum(name, text), MaxAge: int(lifetime.Seconds()), HttpOnly: true,
		Secure: s.secure, SameSite: http.SameSiteLaxMode,
	})
}

func deleteCookie(w http.ResponseWriter, name string) {
	http.SetCookie(w, &http.Cookie{Name: name, MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

// readCookie reads a signed cookie. ok is false if it is missing, forged or expired.
func readCookie[T any](s cookieSigner, r *http.Request, name string) (value T, ok bool) {
	c, err := r.Cookie(name)
	if err != nil {
		return value, false
	}
	text, sum, _ := strings.Cut(c.Value, ".")
	if !hmac.Equal([]byte(sum), []byte(s.sum(name, text))) {
		return value, false
	}
	var found content[T]
	doc, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(doc, &found) != nil || s.now().Unix() >= found.Until {
		return value, false
	}
	return found.Value, true
}
